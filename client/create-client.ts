/** Creates a client at once, and opens its first connection in the background. */
import { CONNECT_OPTIONS, type ConnectOptions, type WithPasswordFile } from './api/connect-options.ts';
import type { CallerEvent } from './calls/caller.ts';
import { DeferredCaller } from './calls/deferred-caller.ts';
import { pause } from './calls/waiting.ts';
import type { Client } from './client.ts';
import {
  assembleClient,
  connectOnce,
  createCheckedDeps,
  type InProcessServer,
  type SharedDeps,
  withEnvironment,
} from './connect.ts';
import { ConnectFailures } from './connect-failures.ts';
import { invalid } from './core/numbers.ts';
import { checkOptions, type NamesOf } from './core/option-names.ts';
import { messageOf, QuorateError } from './core/quorate-error.ts';
import { silentLogger } from './lib/logger.ts';
import { TlsMaterial } from './transport/tls-credentials.ts';

/** Options of {@link createClient}: those of `connect`, except the two that limit its wait. */
export interface CreateClientOptions extends Omit<ConnectOptions, 'connectTimeout' | 'signal'> {
  /** The endpoints or an in-process member, as for `connect`. Default: `QUORATE_ENDPOINTS` and related variables. */
  readonly endpoints?: string | readonly string[] | InProcessServer | undefined;
}

const { connectTimeout: _connectTimeout, signal: _signal, ...SHARED_OPTIONS } = CONNECT_OPTIONS;
const CREATE_CLIENT_OPTIONS: NamesOf<CreateClientOptions> = { endpoints: true, ...SHARED_OPTIONS };

/**
 * Returns a client at once, which connects in the background until it succeeds or is closed. Until then, `client.state`
 * is `connecting`, calls wait within their timeouts, and schedules, elections, consumers and watches wait to start.
 *
 * While the login or a certificate is refused, the client logs an error and keeps trying, and calls reject at once, for
 * example with AUTHENTICATION_FAILED or TLS_FAILED. Work that waits through an outage also waits through a refusal.
 *
 * @throws INVALID_ARGUMENT for an invalid or unknown option.
 * @example
 * const client = createClient({ endpoints: '10.0.0.1:2379,10.0.0.2:2379' });
 * await client.cron('cleanup', { rule: '0 3 * * *', timezone: 'UTC' }, cleanUp);
 * const readinessStatus = () => (isReady(client) ? 200 : 503);
 */
export function createClient(options: WithPasswordFile<CreateClientOptions> = {}): Client {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    // The message omits a string, which could contain a password.
    throw invalid('createClient takes an object such as { endpoints }', options === null ? null : typeof options);
  }
  checkOptions('createClient', options, CREATE_CLIENT_OPTIONS);
  const { endpoints: given, ...own } = options;
  const [endpoints, settings] = given === undefined ? withEnvironment(own) : [given, own];
  const deps = createCheckedDeps(endpoints, settings);
  const caller = new DeferredCaller(deps);
  deps.openStreams.hold();
  void keepConnecting(deps, settings, caller);
  return assembleClient(deps, caller, () => caller.isExactlyOnce);
}

/** Repeats the first connection until it succeeds or the client closes. Never rejects. */
async function keepConnecting(
  deps: SharedDeps,
  options: WithPasswordFile<ConnectOptions>,
  deferred: DeferredCaller,
): Promise<void> {
  const { clock, closed, rotation } = deps;
  const failures = new ConnectFailures(deps, deferred);
  let member: string | undefined;
  const onEvent = (event: CallerEvent): void => {
    if (deferred.state !== 'connecting') deps.onEvent(event);
    // The application gets this event only once the client is usable.
    else if (event.kind === 'connected') member = event.member;
    // The session tries the members without a time limit, so its failures arrive as events.
    else if (event.kind === 'reconnecting') failures.add(new QuorateError('UNAVAILABLE'));
    else deps.onEvent(event);
  };
  const logIn = (): Promise<number> => prepare(deps, options).then(() => Infinity);
  while (!closed.aborted) {
    try {
      const opened = await connectOnce({ ...deps, onEvent }, { signal: closed }, logIn, (result) => result);
      if (closed.aborted) return await opened.caller.close(0);
      void deferred.open(opened.caller, opened.isExactlyOnce);
      deps.openStreams.release();
      failures.end();
      return deps.onEvent({ kind: 'connected', member: member ?? rotation.current });
    } catch (error) {
      if (!closed.aborted) await pause(clock, failures.add(error), closed).catch(() => undefined);
    }
  }
}

/** Reads the TLS files, waits for the renewer thread, and logs in. */
async function prepare(deps: SharedDeps, { tls, transport }: WithPasswordFile<ConnectOptions>): Promise<void> {
  if (typeof tls === 'object' && transport === undefined) {
    await new TlsMaterial(tls, silentLogger).read().catch((cause: unknown) => {
      throw new QuorateError('TLS_FAILED', { detail: messageOf(cause), cause });
    });
  }
  await deps.renewer?.started();
  await deps.authenticator?.refresh();
}
