/** A compile-time test: TypeScript rejects a lock, term, job, item, lease or function as the options of a method. */
import { expectTypeOf, it } from 'vitest';
import type * as sdk from '../../client/index.ts';

type Handle = sdk.Grant | sdk.Term | sdk.CronRun | sdk.Job<number> | sdk.Lease | (() => void);
type Accepted<Given, Options> = Given extends Options ? Given : never;
/** Options are the objects whose fields are all optional. A handle lacks the required fields of other objects. */
type OptionsIn<Args extends readonly unknown[]> = {
  [At in keyof Args]-?: unknown extends Args[At] ? never : Record<never, never> extends Args[At] ? Args[At] : never;
}[number];
/** The names of the methods whose options accept a handle. */
type Lenient<Api> = {
  [Name in keyof Api]-?: Api[Name] extends (...args: infer Args) => unknown
    ? [Accepted<Handle, OptionsIn<Args>>] extends [never]
      ? never
      : Name
    : never;
}[keyof Api];

it('the check finds a method whose options share a field with a lock', () => {
  expectTypeOf<Lenient<{ read(key: string, options?: { signal?: AbortSignal }): void }>>().toEqualTypeOf<'read'>();
});

it('no method accepts a handle as its options', () => {
  expectTypeOf<Lenient<typeof sdk>>().toBeNever();
  expectTypeOf<Lenient<sdk.Client>>().toBeNever();
  expectTypeOf<Lenient<sdk.Kv>>().toBeNever();
  expectTypeOf<Lenient<sdk.Txn>>().toBeNever();
  expectTypeOf<Lenient<sdk.Leases>>().toBeNever();
  expectTypeOf<Lenient<sdk.Lease>>().toBeNever();
  expectTypeOf<Lenient<sdk.Mutex>>().toBeNever();
  expectTypeOf<Lenient<sdk.RwLock>>().toBeNever();
  expectTypeOf<Lenient<sdk.Semaphore>>().toBeNever();
  expectTypeOf<Lenient<sdk.WebLocks>>().toBeNever();
  expectTypeOf<Lenient<sdk.Grant>>().toBeNever();
  expectTypeOf<Lenient<sdk.Election>>().toBeNever();
  expectTypeOf<Lenient<sdk.Term>>().toBeNever();
  expectTypeOf<Lenient<sdk.Barrier>>().toBeNever();
  expectTypeOf<Lenient<sdk.Presence>>().toBeNever();
  expectTypeOf<Lenient<sdk.Latch>>().toBeNever();
  expectTypeOf<Lenient<sdk.Counter>>().toBeNever();
  expectTypeOf<Lenient<sdk.Ids>>().toBeNever();
  expectTypeOf<Lenient<sdk.RateLimiter>>().toBeNever();
  expectTypeOf<Lenient<sdk.Schedules>>().toBeNever();
  expectTypeOf<Lenient<sdk.Schedule>>().toBeNever();
  expectTypeOf<Lenient<sdk.Partitions>>().toBeNever();
  expectTypeOf<Lenient<sdk.Feed>>().toBeNever();
  expectTypeOf<Lenient<sdk.Registry>>().toBeNever();
  expectTypeOf<Lenient<sdk.Registration>>().toBeNever();
  expectTypeOf<Lenient<sdk.Transaction>>().toBeNever();
  expectTypeOf<Lenient<sdk.Keyspace<number, number, string>>>().toBeNever();
  expectTypeOf<Lenient<sdk.Mirror<number>>>().toBeNever();
  expectTypeOf<Lenient<sdk.Queue<number>>>().toBeNever();
  expectTypeOf<Lenient<sdk.WorkSet<number>>>().toBeNever();
});
