/** A child process that is one worker of the work set. Times are from `monotonicMs`, which all processes share. */
import { once } from 'node:events';
import { type Client, connect, type WorkItem, workSet } from 'quorate';
import { z } from 'zod';
import { monotonicMs } from '../../harness/monotonic.ts';
import { serve } from '../../harness/remote-process.ts';

export type WorkerRequest =
  | { readonly kind: 'connect'; readonly endpoints: readonly string[]; readonly namespace: string }
  | { readonly kind: 'run'; readonly prefix: string }
  | { readonly kind: 'count' | 'list' };

export interface WorkerCounts {
  readonly running: number;
  readonly starts: number;
  readonly lastStartAt: number;
  readonly cpuMs: number;
}

// Only a regular exit writes a CPU profile.
process.once('SIGTERM', () => process.exit());

/** The start time of each running item. */
const startTimes = new Map<string, number>();
const counts = { starts: 0, lastStartAt: 0 };
let client: Client;

async function work({ key, signal }: WorkItem<unknown>): Promise<void> {
  counts.starts += 1;
  counts.lastStartAt = monotonicMs();
  startTimes.set(key, counts.lastStartAt);
  await once(signal, 'abort');
  startTimes.delete(key);
}

serve<WorkerRequest>(async (request): Promise<WorkerCounts | Map<string, number> | void> => {
  switch (request.kind) {
    case 'connect':
      client = await connect(request.endpoints, { namespace: request.namespace, timeout: 60_000 });
      return;
    case 'run': {
      const set = workSet(client, 'connectors', { prefix: request.prefix, value: z.object({ url: z.string() }) });
      return void set.run(work, { releaseOnDisconnect: true });
    }
    case 'count': {
      const { user, system } = process.cpuUsage();
      return { ...counts, running: startTimes.size, cpuMs: (user + system) / 1_000 };
    }
    case 'list':
      return startTimes;
  }
});
