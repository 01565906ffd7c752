/** The jobs and keys that queues and feeds consume. */
import type { Client, Queue, StandardSchema } from '../../../client/index.ts';
import type { Service } from './plan.ts';
import type { World } from './world.ts';

export const INPUT_PREFIX = 'input/';
/** Callbacks that end with `watch` wait for a write to this key. */
export const APPROVAL_KEY = 'approval';

/** The items from this one on are the jobs of a queue's schedules. */
export const FIRST_SCHEDULED_ITEM = 1_000;
/** The options of the operator's edits. The timeout is longer than every outage. */
export const WRITE = { timeout: 900_000 };

/** A queue with groups also has this job without one. */
const UNGROUPED_JOB = 3;

const ANY_VALUE: StandardSchema<unknown> = {
  '~standard': { version: 1, vendor: 'programs', validate: (value) => ({ value }) },
};

export function queueOf(client: Client, { name }: Pick<Service, 'name'>): Queue<unknown> {
  return client.queue(name, { value: ANY_VALUE });
}

export function groupOf({ groups }: Service, job: number): string | undefined {
  const hasGroup = groups !== undefined && job !== UNGROUPED_JOB && job < FIRST_SCHEDULED_ITEM;
  return hasGroup ? `group-${job % groups}` : undefined;
}

/** Adds one job to each queue, and one key for the feeds. */
export async function produce(world: World): Promise<void> {
  const job = world.inputs++;
  const id = String(job);
  const timeout = 60_000;
  await world.operator.kv.put(INPUT_PREFIX + id, id, { timeout });
  for (const service of world.services.filter(({ recipe }) => recipe === 'queue')) {
    const group = groupOf(service, job);
    await queueOf(world.operator, service).add(id, { id, timeout, ...(group !== undefined && { group }) });
  }
}
