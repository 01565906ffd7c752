/** Measures how fast a queue adds the jobs of many schedules that are due in the same second. */
import { type Client, connect, type Queue, type Timing } from 'quorate';
import { invalidResult } from '../lineup.ts';
import { CALLERS } from '../recipes.ts';
import { jobAt } from './driver.ts';

const TIMEOUT_MS = 120_000;
const HOUR_MS = 3_600_000;
const TOKYO_OFFSET_MS = 9 * HOUR_MS;
const IDLE_MS_MIN = 2_000;

export interface ScheduleLoad {
  readonly schedules: number;
  readonly groups: number;
}

export interface DueTimes {
  /** The rate of the calls that have created the schedules. */
  readonly storedPerSecond: number;
  /** The time from the due time until the last job was added. */
  readonly addedMs: number;
}

/** The queue must have a consumer. */
export async function measureDueTime(endpoint: string, name: string, load: ScheduleLoad): Promise<DueTimes> {
  const client = await connect(endpoint, { timeout: TIMEOUT_MS });
  try {
    const queue = client.queue(name);
    const startedAt = Date.now();
    await storeAll(queue, load, startedAt + HOUR_MS);
    const storingMs = Date.now() - startedAt;
    // The first pass shows how much time the second one needs before the due time.
    const dueAt = Math.ceil((Date.now() + 2 * storingMs + IDLE_MS_MIN) / 1_000) * 1_000;
    await storeAll(queue, load, dueAt);
    if (Date.now() >= dueAt) throw invalidResult('quorate', 'the schedules were not stored before their due time');
    await untilAdded(client, name, load.schedules, dueAt + TIMEOUT_MS);
    return { storedPerSecond: load.schedules / (storingMs / 1_000), addedMs: Date.now() - dueAt };
  } finally {
    await client.close();
  }
}

function dailyAt(instant: number): Timing {
  const local = new Date(instant + TOKYO_OFFSET_MS);
  const rule = `${local.getUTCSeconds()} ${local.getUTCMinutes()} ${local.getUTCHours()} * * *`;
  return { rule, timezone: 'Asia/Tokyo' };
}

async function storeAll(queue: Queue<unknown>, { schedules, groups }: ScheduleLoad, dueAt: number): Promise<void> {
  const storeFrom = async (first: number): Promise<void> => {
    for (let index = first; index < schedules; index += CALLERS) {
      const { group } = jobAt(index, groups);
      await queue.schedule(`tenant-${index}`, dailyAt(dueAt), { index }, group === undefined ? {} : { group });
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, (_, caller) => storeFrom(caller)));
}

async function untilAdded(client: Client, name: string, jobs: number, deadline: number): Promise<void> {
  const signal = AbortSignal.timeout(deadline - Date.now());
  let added = 0;
  for await (const batch of client.watch({ prefix: `queue/${name}/ids/` }, { signal })) {
    if (batch.kind === 'events') added += batch.events.filter(({ kind }) => kind === 'put').length;
    if (added >= jobs) return;
  }
  throw invalidResult('quorate', `only ${added} of ${jobs} schedules added their job`);
}
