/** Repeats valid calls with one wrong argument, field or item at a time, in virtual time. */
import { silentLogger } from '../../../client/lib/logger.ts';
import type { TestCluster } from '../../../testing/index.ts';
import { type Context, FIRST_USES, type Subject } from './valid-calls.ts';

/** A missing or swapped argument, an unset variable, a forgotten `await`, and a function that was not called. */
const WRONG: Readonly<Record<string, unknown>> = {
  undefined: undefined,
  null: null,
  number: 7,
  string: 'text',
  object: {},
  array: ['text'],
  function: () => undefined,
  promise: Promise.resolve(),
};
/** Nearly every method has these options, so they get only their typical mistakes. */
const WRONG_BY_NAME: Readonly<Record<string, object>> = {
  timeout: { null: null, string: '1000' },
  signal: { null: null, object: new AbortController() },
};
/** A call that is still pending after this time, such as a consumer, has accepted its arguments. */
const PENDING_MS = 15;

export interface Result {
  /** The method, the path of the replaced value, and its replacement, such as `get 1.signal=null`. */
  readonly call: string;
  readonly outcome: 'accepted' | 'thrown' | 'rejected' | 'logged';
  readonly error?: unknown;
}

export function isLiteral(value: unknown): boolean {
  return Boolean(value) && Object.getPrototypeOf(value) === Object.prototype;
}

function pathsIn(value: unknown): string[][] {
  if (!Array.isArray(value) && !isLiteral(value)) return [];
  return Object.entries(value as object).flatMap(([key, part]) => [
    [key],
    ...pathsIn(part).map((path) => [key, ...path]),
  ]);
}

function replaced(value: unknown, [key, ...path]: readonly string[], wrong: unknown): unknown {
  if (key === undefined) return wrong;
  const part = replaced(Reflect.get(value as object, key), path, wrong);
  return Object.assign(Array.isArray(value) ? [] : {}, value, { [key]: part });
}

async function use(returned: unknown, context: Context): Promise<void> {
  // A transaction has a method `then`, but cannot be awaited.
  const result = Object(returned instanceof Promise ? await returned : returned) as Partial<AsyncIterable<unknown>>;
  await result[Symbol.asyncIterator]?.().next();
  await FIRST_USES[result.constructor.name]?.(result as never, context);
}

export async function contextOf(cluster: TestCluster, logger = silentLogger): Promise<Context> {
  const client = await cluster.connect('client', { logger });
  await client.kv.put('k', '1');
  const lock = await client.mutex('held').acquire();
  return { cluster, client, lock, lease: await client.lease.grant({ ttl: 60_000 }), name: 'n' };
}

/** One change to the arguments of a valid call. */
export interface Change {
  readonly path: readonly string[];
  /** Names the replacement in `Result.call`. */
  readonly kind: string;
  readonly wrong: unknown;
}

/** Replaces each argument, field and item with each of the wrong values. */
export function wrongValues(args: readonly unknown[]): Change[] {
  return pathsIn(args).flatMap((path) =>
    Object.entries(WRONG_BY_NAME[path.at(-1) ?? ''] ?? WRONG).map(([kind, wrong]) => ({
      path,
      kind,
      wrong: wrong as unknown,
    })),
  );
}

export async function sweep(
  cluster: TestCluster,
  { create, calls }: Subject,
  changesOf: (args: readonly unknown[], context: Context, form: string) => readonly Change[],
): Promise<Result[]> {
  const results: Result[] = [];
  let call = '';
  const log = (error: string): void => void results.push({ call, outcome: 'logged', error });
  const shared = await contextOf(cluster, { ...silentLogger, warn: log, error: log });
  const { sleep } = cluster.processOf(shared.client);
  const attempt = async (form: string, path: readonly string[], wrong: unknown): Promise<Result> => {
    const context = { ...shared, name: `n${results.length}` };
    const created = create(context);
    const subject = (created instanceof Promise ? await created : created) as object;
    const method = (Reflect.get(subject, form.replace(/ .*/, '')) as () => unknown).bind(subject);
    let outcome: Result['outcome'] = 'thrown';
    try {
      const returned: unknown = Reflect.apply(method, subject, replaced(calls(context)[form], path, wrong) as []);
      outcome = 'rejected';
      await Promise.race([use(returned, context), sleep(PENDING_MS)]);
      return { call, outcome: 'accepted' };
    } catch (error) {
      return { call, outcome, error };
    }
  };
  const attemptAll = async (): Promise<void> => {
    for (const [form, args] of Object.entries(calls(shared)))
      for (const { path, kind, wrong } of changesOf(args, shared, form)) {
        call = `${form} ${path.join('.')}=${kind}`;
        results.push(await attempt(form, path, wrong));
      }
  };
  await cluster.advanceUntil(attemptAll(), { timeLimit: 600_000 });
  return results;
}

/** The texts of V8 and Node.js, which name the SDK's variables. The SDK may have wrapped one in a QuorateError. */
const INTERNAL =
  /Cannot (read|destructure|use 'in'|convert|set|create)|is not (a function|(async )?iterable|a constructor)|argument must be|Invalid value used|called on non-object/;

/** `locks.request` throws a TypeError as the Web Locks standard requires, and so does a call with a wrong `signal`. */
const DELIBERATE = /^(signal must be|locks\.request )|, not /;

export function isInternal(error: unknown): boolean {
  return INTERNAL.test(String(error)) || (error instanceof TypeError && !DELIBERATE.test(error.message));
}
