/**
 * Before Node.js 24, the first use of an AsyncLocalStorage slows down every later promise of the process. A Vitest worker
 * runs many test files, so this module tracks the storages in use and can disable them between files.
 */
import { AsyncLocalStorage } from 'node:async_hooks';

const used = new Set<AsyncLocalStorage<unknown>>();

for (const name of ['run', 'enterWith']) {
  const method = new Proxy(Reflect.get(AsyncLocalStorage.prototype, name), {
    apply(original, storage, args) {
      used.add(storage);
      return Reflect.apply(original, storage, args);
    },
  });
  Reflect.set(AsyncLocalStorage.prototype, name, method);
}

/** Disables the storages that earlier test files have used. A storage enables itself again on its next use. */
export function disableAsyncStorages(): void {
  for (const storage of used) storage.disable();
  used.clear();
}
