/**
 * Vitest stops its workers with SIGTERM, which by default skips the `exit` event. This handler emits the event, so that
 * tests still clean up their directories and child processes.
 */
process.once('SIGTERM', function endWorker() {
  process.emit('exit', 0);
  process.kill(process.pid, 'SIGKILL');
});
