/** A child process that writes to one member: as the relay of an outbox, or with `add`, for comparison. */
import { Pool } from 'pg';
import { connect, type Queue } from 'quorate';
import { relayOutbox } from 'quorate/outbox';
import { serve } from '../../../harness/remote-process.ts';
import { jobAt } from '../queues/driver.ts';
import { backlogQueueAt, CALLS_IN_FLIGHT, GROUPS } from './loads.ts';

/** `relay` and `add` return at once, and the next `check` or `stop` reports their failure. */
export type RelayRequest =
  | { readonly kind: 'relay' | 'stop' | 'check' }
  | { readonly kind: 'add'; readonly jobs: number }
  | { readonly kind: 'connect'; readonly endpoint: string; readonly database: string };

// Only a regular exit writes a CPU profile.
process.once('SIGTERM', () => process.exit());

let client: Awaited<ReturnType<typeof connect>>;
let pool: Pool;
let stop = new AbortController();
let running: Promise<unknown> = Promise.resolve();
let failure: Error | undefined;

async function addBacklog(jobs: number): Promise<void> {
  const queues = new Map<string, Queue<{ index: number }>>();
  let next = 0;
  const repeat = async (): Promise<void> => {
    while (next < jobs) {
      const { index, group = '' } = jobAt(next++, GROUPS);
      const queue = queues.getOrInsertComputed(backlogQueueAt(index), (name) => client.queue(name));
      await queue.add({ index }, { group });
    }
  };
  await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, repeat));
}

function runInBackground(work: Promise<unknown>): void {
  running = work.catch((error: unknown) => (failure = error as Error));
}

serve<RelayRequest>(async (request): Promise<number | void> => {
  switch (request.kind) {
    case 'connect':
      client = await connect(request.endpoint, { timeout: 60_000 });
      pool = new Pool({ connectionString: `postgres://postgres@${request.database}` });
      return process.pid;
    case 'relay':
      stop = new AbortController();
      return runInBackground(relayOutbox(client, pool, { signal: stop.signal }));
    case 'add':
      return runInBackground(addBacklog(request.jobs));
    case 'stop':
    case 'check':
      if (request.kind === 'stop') {
        stop.abort();
        await running;
      }
      if (failure !== undefined) throw failure;
      return process.memoryUsage.rss();
  }
});
