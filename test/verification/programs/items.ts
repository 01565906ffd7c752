/** The keys that work sets run, their edits during a program, and the checks that are specific to items. */
import type { Client, StandardSchema, WorkSet } from '../../../client/index.ts';
import { WRITE } from './inputs.ts';
import type { Fault, Service } from './plan.ts';
import { type Call, callsFor, isHeld, type ServiceRun, type World } from './world.ts';

const PREFIX = 'items/';
/** The items from `FIRST_ITEMS` on exist only after an edit. */
const FIRST_ITEMS = 3;
const ITEMS = 5;
const INVALID = '"invalid"';
const STOP_TIMEOUT_MS = 10_000;

const NUMBER: StandardSchema<unknown, number> = {
  '~standard': {
    version: 1,
    vendor: 'programs',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'not a number' }] }),
  },
};

export function workSetOf({ product }: World, client: Client, { name, options }: Service): WorkSet<number> {
  return product.workSet(client, name, { prefix: PREFIX, value: NUMBER, rebalanceDelay: options.rebalanceDelay ?? 0 });
}

export async function addFirstItems(world: World): Promise<void> {
  if (!world.services.some(({ recipe }) => recipe === 'workSet')) return;
  for (let item = 0; item < FIRST_ITEMS; item += 1) await store(world, item, '0');
}

/** Writes or deletes a key after all earlier edits. */
export function editItem(world: World, { kind, target, at }: Fault): void {
  const item = target % ITEMS;
  world.edits = world.edits.then(() => {
    if (kind === 'deleteKey') return store(world, item, undefined);
    if (kind === 'rewriteKey') return store(world, item, world.itemValues.get(item) ?? '0');
    return store(world, item, kind === 'invalidateKey' ? INVALID : String(1 + at));
  });
}

async function store(world: World, item: number, value: string | undefined): Promise<void> {
  const { kv } = world.operator;
  const write = (): Promise<unknown> =>
    value === undefined ? kv.delete(PREFIX + item, WRITE) : kv.put(PREFIX + item, value, WRITE);
  // The session of the operator expires in the longest outages.
  await write().catch(write);
  world.cluster.note(`the operator has set item ${item} to ${value}`);
  if (value === undefined) world.itemValues.delete(item);
  else world.itemValues.set(item, value);
}

/** Checks that an item starts with a valid value, and that a restart without a fault has waited for the earlier callback. */
export function checkItemStart(world: World, { app, service, item, value }: Call): void {
  const { now } = world;
  const { stopTimeout = STOP_TIMEOUT_MS, progressTimeout = Infinity } = service.options;
  if (typeof value !== 'number') world.report('starts-invalid', service, `item ${item} in ${app.name}`);
  const isAwaited = ({ endedAt, lostAt = now, progressAt }: Call): boolean =>
    endedAt === undefined && now < Math.min(lostAt + stopTimeout, progressAt + progressTimeout) - 1;
  if (now < world.firstFaultAt && callsFor(service, item).some((one) => one.app === app && isAwaited(one)))
    world.report('beside-itself', service, `item ${item} in ${app.name}`);
}

/** Whether exactly the valid keys have an owner, each with its current value. */
export function runsCurrentItems({ itemValues }: World, { calls }: ServiceRun): boolean {
  const owners = calls.filter((call) => call.app.stoppedAt === undefined && isHeld(call));
  const actual = owners.map(({ item, value }) => `${item}=${JSON.stringify(value)}`);
  const expected = [...itemValues].flatMap(([item, value]) => (value === INVALID ? [] : `${item}=${value}`));
  return actual.sort().join() === expected.sort().join();
}
