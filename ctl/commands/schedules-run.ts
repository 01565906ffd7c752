/** `cron run`: runs a command on a cron schedule, each time on one of the machines that run this command. */
import { once } from 'node:events';
import type { Timing } from '../../client/index.ts';
import { exitCodeOf, signalCode } from '../supervisor/exit-code.ts';
import { checkPlatform, SupervisedRun } from '../supervisor/supervised-run.ts';
import { usageError } from '../core/failure.ts';
import { onForwardedSignal } from '../supervisor/hangup.ts';
import type { Call, Command } from './command.ts';
import { warnOfFullName } from './name-warnings.ts';

/** A cron run's lease TTL, used to time SIGTERM and SIGKILL if renewals fail. Must match client/recipes/cron/perform.ts. */
const TTL_MS = 10_000;
const EVERY_MS_MIN = 1_000;

/** Runs the schedule until a signal arrives, surviving outages. The signal is forwarded to a running command. */
export const run: Command = async (call) => {
  checkPlatform('cron run');
  const { args, rest, opts, output, cluster } = call;
  const [name = ''] = args;
  const [command = '', ...commandArgs] = rest;
  const timing = timingOf(call);
  warnOfFullName(call, 'cron');
  const running = new Set<SupervisedRun>();
  const stop = new AbortController();
  const ended = once(stop.signal, 'abort');
  // Handle signals before connecting, so that under nohup SIGHUP does not end the wait for the cluster.
  onForwardedSignal(
    call,
    (signal) => {
      for (const supervised of running) supervised.signal(signal);
      stop.abort(signal);
    },
    opts.oneOf('on-hup', ['forward', 'ignore']),
  );
  const target = await cluster();
  const client = await target.clientWithRetry(stop.signal).catch((error: unknown) => {
    if (!stop.signal.aborted) throw error;
  });
  if (client === undefined) return signalCode(stop.signal.reason as NodeJS.Signals);
  const starting = client.cron(name, timing, async (slot) => {
    const environment = {
      QUORATE_LOCK: name,
      QUORATE_TOKEN: `${slot.token}`,
      QUORATE_SCHEDULED_AT: slot.scheduledAt.toISOString(),
    };
    const supervised = new SupervisedRun(slot, { command, args: commandArgs, environment, ttlMs: TTL_MS });
    running.add(supervised);
    const end = await supervised.end().finally(() => running.delete(supervised));
    const code = exitCodeOf(end, command, output);
    output.note(`quoratectl: the run for ${slot.scheduledAt.toISOString()} ended with exit code ${code}`);
    // Throwing records the run as failed in the schedule's history.
    if (code !== 0) throw new Error(`exit code ${code}`);
  });
  // `client.cron` waits for the cluster if the rule is malformed, and a signal must end that wait.
  const schedule = await Promise.race([starting, ended.then(() => undefined)]);
  await ended;
  await schedule?.close();
  return 'done';
};

function timingOf({ opts }: Call): Timing {
  const every = opts.duration('every', EVERY_MS_MIN);
  const rule = opts.text('rule');
  const timezone = opts.text('timezone');
  const dayFields = opts.oneOf('day-fields', ['both', 'crontab']);
  if (every !== undefined && (rule ?? timezone ?? dayFields) === undefined) return { every };
  if (every === undefined && rule !== undefined && timezone !== undefined)
    return { rule, timezone, ...(dayFields !== undefined && { dayFields }) };
  throw usageError(
    'a schedule needs --rule and --timezone, or only --every',
    "such as --rule '0 3 * * *' --timezone Europe/Berlin, or --every 90m",
  );
}
