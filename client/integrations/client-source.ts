/** How the framework integrations get their client: they connect, or they use a client of the application. */
import { CONNECT_OPTIONS, type ConnectOptions, type WithPasswordFile } from '../api/connect-options.ts';
import type { Client } from '../client.ts';
import { connect, type InProcessServer } from '../connect.ts';
import { invalid } from '../core/numbers.ts';
import { createClient } from '../create-client.ts';
import type { NamesOf } from '../core/option-names.ts';
import { invalidArgument } from '../core/quorate-error.ts';
import type { Logger } from '../lib/logger.ts';

/** The options of `connect`, with its target as `endpoints`. `logger` defaults to the framework's logger. */
export interface ClientSource extends ConnectOptions {
  /** The endpoints or an in-process member, as for `connect`. Default: `QUORATE_ENDPOINTS` and related variables. */
  readonly endpoints?: string | readonly string[] | InProcessServer | undefined;
  /** An existing client to use instead of connecting, such as a test's. The application's shutdown does not close it. */
  readonly client?: Client;
  /**
   * Starts the application without waiting for the cluster, with `createClient` instead of `connect`. It cannot be
   * combined with `connectTimeout` or `signal`. Default: false.
   */
  readonly connectInBackground?: boolean;
}

export const SOURCE_OPTIONS: NamesOf<ClientSource> = {
  endpoints: true,
  client: true,
  connectInBackground: true,
  ...CONNECT_OPTIONS,
};

/** Returns the given client, or a new one from `connect` or `createClient`. `owner` names the integration in errors. */
export async function clientFrom(
  owner: string,
  source: WithPasswordFile<ClientSource>,
  logger: Logger,
): Promise<Client> {
  const { client, ...settings } = source;
  if (client === undefined) {
    const { endpoints, connectInBackground = false, ...given } = settings;
    const options = { ...given, logger: given.logger ?? logger };
    if (connectInBackground === false) return connect(endpoints, options);
    if (connectInBackground === true) return createClient({ endpoints, ...options });
    throw invalid('connectInBackground must be true or false', connectInBackground);
  }
  // Not `instanceof`, because the client may come from the other module format of this package.
  if (typeof client?.mutex !== 'function') throw invalid('client must be the awaited result of connect', client);
  const [unused] = Object.entries(settings).find(([, value]) => value !== undefined) ?? [];
  if (unused === undefined) return client;
  throw invalidArgument(`${owner} cannot combine client with ${unused}, because that client is already connected`);
}
