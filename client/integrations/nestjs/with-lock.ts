import { Inject } from '@nestjs/common';
import { CallContext } from '../../api/call-context.ts';
import { Client } from '../../client.ts';
import { reconnectMsOf } from '../../core/disconnect-options.ts';
import { checkTtl } from '../../core/durations.ts';
import { checkMs, invalid } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import { outageGraceOf } from '../../core/outage-options.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import type { RunOptions } from '../../recipes/locks/run-under.ts';
import type { Grant } from '../../recipes/locks/grant.ts';
import { keysToRead } from '../../recipes/locks/grant-values.ts';
import { checkMethod } from './check-method.ts';

/** Options of {@link WithLock}. They mean the same as for `mutex.run`. */
export interface WithLockOptions extends Omit<RunOptions, 'signal' | 'lease' | 'timeout'> {
  /** How many ms a call waits for the lock, also in an outage, before it rejects with DEADLINE_EXCEEDED. Default: 30,000. */
  readonly timeout?: number;
}

/** A decorator of a method that returns a promise. */
export type LockDecorator = <Method extends (...args: never[]) => Promise<unknown>>(
  target: object,
  key: string,
  descriptor: TypedPropertyDescriptor<Method>,
) => void;

/** The default is finite because the callers are usually requests, which would pile up during an outage. */
const TIMEOUT_MS = 30_000;
const WITH_LOCK_OPTIONS: NamesOf<WithLockOptions> = {
  timeout: true,
  stopTimeout: true,
  progressTimeout: true,
  waitForRelease: true,
  ttl: true,
  releaseOnDisconnect: true,
  outageGrace: true,
  priority: true,
  lockDelay: true,
  metadata: true,
  read: true,
};

/** The property into which Nest injects the client, so that each instance uses the client of its own application. */
const CLIENT = Symbol('the client of @WithLock');
const locks = new CallContext<Grant>();

/**
 * Runs each call of an async method under the mutex `name`, and rejects like `mutex.run`. Concurrent calls wait. If `name` is a function, it
 * receives the arguments of the call. The class may have any scope, but Nest must instantiate it.
 *
 * @example
 * ```ts
 * @WithLock((account: string) => `accounts/${account}`)
 * async withdraw(account: string, cents: number): Promise<void> {}
 * ```
 */
export function WithLock(name: string | ((...args: never[]) => string), options: WithLockOptions = {}): LockDecorator {
  if (typeof name !== 'function' && (typeof name !== 'string' || name === '')) {
    throw invalid('@WithLock needs a name, or a function that returns one', name);
  }
  checkOptions('@WithLock', options, WITH_LOCK_OPTIONS);
  const { timeout = TIMEOUT_MS } = options;
  checkMs('timeout', timeout);
  if (options.ttl !== undefined) checkTtl('ttl', options.ttl);
  reconnectMsOf(options);
  outageGraceOf(options);
  keysToRead(options.read);
  return (target, key, descriptor: PropertyDescriptor) => {
    const method = checkMethod('@WithLock', target, key, descriptor);
    const body = descriptor.value as (...args: never[]) => unknown;
    async function locked(this: { readonly [CLIENT]?: Client } | undefined, ...args: never[]): Promise<unknown> {
      const client = this?.[CLIENT];
      if (client === undefined) {
        throw invalidArgument(
          `@WithLock on ${method} has no client: Nest injects it after the constructor, and not into an instance from new, useFactory or useValue`,
        );
      }
      const mutex = client.mutex(typeof name === 'string' ? name : name(...args));
      return mutex.run((lock) => locks.run(lock, () => body.apply(this, args)), { ...options, timeout });
    }
    // Decorators such as @Get and @UseGuards store their metadata on the function.
    for (const id of Reflect.getOwnMetadataKeys(body))
      Reflect.defineMetadata(id, Reflect.getMetadata(id, body), locked);
    descriptor.value = Object.defineProperties(locked, { name: { value: body.name }, length: { value: body.length } });
    Inject(Client)(target, CLIENT);
  };
}

/**
 * Returns the lock of the innermost running {@link WithLock} method, for its fencing `token` and its `signal`.
 *
 * @throws INVALID_ARGUMENT outside such a method.
 */
export function currentLock(): Grant {
  const lock = locks.active.at(-1);
  if (lock === undefined) throw invalidArgument('currentLock() works only while a @WithLock method runs');
  return lock;
}
