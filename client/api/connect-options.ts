/** The options of `connect` and `createAdmin`, and their validation. */
import type { Login } from '../../common/connection-settings.ts';
import type { Credentials, FileCredentials } from '../calls/credentials.ts';
import { isRecord, wrongType } from '../core/argument-types.ts';
import { checkOptions, type NamesOf } from '../core/option-names.ts';
import type { PlainOptions } from '../core/plain-options.ts';
import { invalidArgument } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import type { Random } from '../lib/random.ts';
import type { TlsOptions } from '../transport/tls-credentials.ts';
import type { Transport } from '../transport/transport.ts';
import type { Bytes } from '../wire/bytes.ts';

/** Options of `connect`. An unknown option throws INVALID_ARGUMENT. */
export interface ConnectOptions extends PlainOptions {
  /** Prefix that the client adds to all keys and lock names, and strips from results. `admin` ignores it. Default: none. */
  readonly namespace?: Bytes;
  /**
   * TLS settings. `true` verifies the members against the CAs that Node.js trusts. A value that contradicts the scheme of
   * the endpoints throws INVALID_ARGUMENT. Default: TLS for `https` endpoints.
   */
  readonly tls?: TlsOptions | boolean;
  /** User name and password. The client logs in again when its token expires. See also {@link WithPasswordFile}. Default: no login. */
  readonly auth?: Credentials;
  /** URL of an HTTP CONNECT proxy, such as `http://user:password@proxy:3128`. Default: none; `http_proxy` is ignored. */
  readonly proxy?: string;
  /** Timeout in milliseconds for calls that set none of their own, including retries. Default: 5,000. */
  readonly timeout?: number;
  /** How long `connect` tries to reach a member, in milliseconds. Default: 5,000. */
  readonly connectTimeout?: number;
  /** Receives the client's log messages. Default: warnings and errors become process warnings of type QuorateWarning. */
  readonly logger?: Logger;
  /**
   * Makes mutexes, read-write locks and `@WithLock` wait for a lock that this process holds, as `client.locks` does,
   * instead of rejecting with GRANT_OWNED. A suspected self-deadlock logs a warning after 3 seconds. Default: false.
   */
  readonly waitForOwnLocks?: boolean;
  /** Aborts `connect`, which then rejects with CANCELED. It has no effect once the client is connected. */
  readonly signal?: AbortSignal;
  /**
   * Where lease keepalives run. With `worker`, a worker thread sends them, so leases survive an event loop that is
   * blocked for less than half their TTL. `worker` cannot be combined with the `transport` option or an in-process
   * member. Default: `loop`, the main event loop.
   */
  readonly leaseRenewer?: 'loop' | 'worker';
  /**
   * The name that identifies this client as the holder of locks, in the run history of cron schedules and in its
   * session. Default: the host name and process ID.
   */
  readonly name?: string;
  /** Replaces the system clock and timers, for tests and simulations. */
  readonly clock?: Clock;
  /** Replaces the random source for backoff jitter, member selection and IDs, for tests and simulations. */
  readonly random?: Random;
  /** Replaces the gRPC transport, for example to observe or delay calls. It overrides `tls` and `proxy`. */
  readonly transport?: Transport;
}

/** `Options` whose `auth` may have `passwordFile` instead of `password`. */
export type WithPasswordFile<Options> = Omit<Options, 'auth'> & {
  /** User name, and `password` or `passwordFile`. The client logs in again when its token expires. Default: no login. */
  readonly auth?: Credentials | FileCredentials;
};

/** Options of `createAdmin`. They mean the same as for `connect`. */
export type AdminOptions = Pick<
  ConnectOptions,
  'tls' | 'auth' | 'proxy' | 'timeout' | 'logger' | 'clock' | 'transport'
>;

export const ADMIN_OPTIONS: NamesOf<AdminOptions> = {
  tls: true,
  auth: true,
  proxy: true,
  timeout: true,
  logger: true,
  clock: true,
  transport: true,
};
export const CONNECT_OPTIONS: NamesOf<ConnectOptions> = {
  namespace: true,
  ...ADMIN_OPTIONS,
  connectTimeout: true,
  signal: true,
  leaseRenewer: true,
  name: true,
  random: true,
  waitForOwnLocks: true,
};
export const AUTH_OPTIONS: NamesOf<Login & Pick<FileCredentials, 'passwordFile'>> = {
  user: true,
  password: true,
  passwordFile: true,
  fallback: true,
};

/** Validates the options that would otherwise throw in a background callback, where the user cannot catch the error. */
export function checkTypes({ logger, name, random }: WithPasswordFile<ConnectOptions>): void {
  const missing = (['debug', 'info', 'warn', 'error'] as const).find((level) => typeof logger?.[level] !== 'function');
  if (missing !== undefined) throw invalidArgument(`logger has no method ${missing}`);
  if (name !== undefined && typeof name !== 'string') throw invalidArgument('name must be text');
  if (random?.ids !== undefined && typeof random.ids?.below !== 'function')
    throw invalidArgument('random.ids has no method below');
}

/** Returns the TLS settings, or undefined for plaintext. `isSecure` is undefined for endpoints without a scheme. */
export function tlsOf(given: TlsOptions | boolean | undefined, isSecure: boolean | undefined): TlsOptions | undefined {
  const tls = given === undefined ? (isSecure ?? false) : given;
  if (typeof tls !== 'boolean' && !isRecord(tls)) throw wrongType('tls must be true, false or an object', tls);
  if (isSecure === true && tls === false)
    throw invalidArgument('the endpoints use https, but tls is false: remove tls, or use http endpoints');
  if (isSecure === false && tls !== false)
    throw invalidArgument('the endpoints use http, but tls is set: use https endpoints, or remove tls');
  if (typeof tls === 'boolean') return tls ? {} : undefined;
  checkOptions('tls', tls, TLS_OPTIONS);
  for (const name of ['ca', 'cert', 'key'] as const) {
    const pem = tls[name];
    if (pem !== undefined && tls[`${name}File`] !== undefined)
      throw invalidArgument(`tls.${name} and tls.${name}File exclude each other`);
    // Node.js silently accepts a CA that is not PEM, and then rejects every server.
    if (pem === undefined || pemBytes(name, pem).includes('-----BEGIN')) continue;
    throw invalidArgument(`tls.${name} must hold PEM text: the name of a file is tls.${name}File`);
  }
  if (((tls.certFile ?? tls.cert) === undefined) !== ((tls.keyFile ?? tls.key) === undefined))
    throw invalidArgument(
      'tls needs both the client certificate and its key: set cert and key, or certFile and keyFile',
    );
  return tls;
}

function pemBytes(name: string, pem: Bytes): Buffer {
  try {
    return Buffer.from(pem as Uint8Array);
  } catch {
    throw wrongType(`tls.${name} must be a string or a Uint8Array`, pem);
  }
}

export function proxyOf(proxy: string | undefined): string | undefined {
  if (proxy === undefined || (URL.canParse(proxy) && new URL(proxy).protocol === 'http:')) return proxy;
  throw invalidArgument("proxy must be a URL such as 'http://proxy:3128'");
}

/** Validates `leaseRenewer`, and returns whether a worker thread renews the leases. */
export function usesWorker({ leaseRenewer = 'loop', transport }: WithPasswordFile<ConnectOptions>): boolean {
  if (leaseRenewer === 'loop') return false;
  if (leaseRenewer !== 'worker') {
    throw invalidArgument(`leaseRenewer must be 'loop' or 'worker', not ${String(leaseRenewer)}`);
  }
  if (transport === undefined) return true;
  throw invalidArgument(
    "leaseRenewer 'worker' needs a network connection: it cannot be used with a custom transport or an in-process member",
  );
}

const TLS_OPTIONS: NamesOf<TlsOptions> = {
  ca: true,
  cert: true,
  key: true,
  caFile: true,
  certFile: true,
  keyFile: true,
  serverName: true,
  insecureSkipVerify: true,
};
