/** The login of a new client, which has no stream yet whose heartbeats could show a live member. */
import { createDeferred } from '#common/deferred.js';
import type { CallerOptions } from './caller.js';
import { PatientTimer } from './failover/patient-timer.js';

const SILENCE_MS = 1_000;
const EXTRA_LOGINS_MAX = 3;

/**
 * Logs in, and also on a further connection each time that the latest one has been silent for a second. A member that has
 * sent any bytes may only be busy with password checks, and further logins would add to them.
 */
export async function firstLogin({ tokens, rotation, connectionTo, clock }: CallerOptions): Promise<void> {
  const done = createDeferred<void>();
  let extraLogins = 0;
  const timer = new PatientTimer(clock, () => {
    const silent = connectionTo(rotation.current);
    if ((silent.bytesReceived ?? 0) > 0) return;
    silent.pooled?.retire();
    rotation.failed(rotation.current);
    // The first login reports the errors.
    tokens.refresh(rotation.current, connectionTo(rotation.current).pooled).then(done.resolve, () => undefined);
    extraLogins += 1;
    if (extraLogins < EXTRA_LOGINS_MAX) timer.set(clock.now() + SILENCE_MS);
  });
  timer.set(clock.now() + SILENCE_MS);
  tokens.refresh().then(done.resolve, done.reject);
  await done.promise.finally(() => timer.stop());
}
