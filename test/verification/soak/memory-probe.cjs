/** Preloaded into the processes of the quiet profile. At SIGUSR2, it collects garbage and logs the memory in use. */
process.on('SIGUSR2', () => {
  // V8 frees ArrayBuffers in the background, and the second collection waits for that.
  globalThis.gc();
  globalThis.gc();
  const memory = { peakRssBytes: process.resourceUsage().maxRSS * 1024, externalBytes: process.memoryUsage().external };
  console.log(`memory probe: ${JSON.stringify(memory)}`);
});
