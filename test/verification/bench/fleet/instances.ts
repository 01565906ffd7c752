/** One instance of a fleet: a client that holds a lock and watches a key, with Quorate's SDK or with `etcd3`. */
import { Etcd3, type IOptions } from 'etcd3';
import { importSdk } from '../clients.ts';
import { SILENT } from '../failures/application.ts';
import type { Subject } from '../failures/selection.ts';

/** The prefix for which the clients' user has permissions. */
const PREFIX = 'bench/';
const KEY = 'config';
export const WATCHED_KEY = PREFIX + KEY;
const START_MS_MAX = 30_000;
const WATCH_RETRY_MS_MAX = 500;

export interface FleetTarget {
  readonly subject: Subject;
  readonly ttlSeconds: number;
  readonly outageGraceMs: number | undefined;
  readonly endpoints: readonly string[];
  readonly tls: Readonly<Record<'ca' | 'cert' | 'key', string>> | undefined;
  readonly auth: Readonly<Record<'user' | 'password', string>> | undefined;
}

export interface Instance {
  /** The revision of the last event that the watch has delivered. */
  revision: number;
  isLost(): boolean;
  /** Returns whether the lock is neither held nor lost, so that `whenHeld` would wait. */
  isAtRisk(): boolean;
}

/** Resolves when the lock is held and the watch is established. */
export function startInstance(target: FleetTarget, number: number): Promise<Instance> {
  return (target.subject.name === 'etcd' ? startEtcd : startQuorate)(target, number);
}

async function startQuorate(
  { subject, endpoints, tls, auth, ttlSeconds, outageGraceMs }: FleetTarget,
  number: number,
): Promise<Instance> {
  const { connect } = await importSdk(subject);
  const client = await connect(endpoints, {
    namespace: PREFIX,
    ...(tls && { tls }),
    ...(auth && { auth }),
    logger: SILENT,
    connectTimeout: START_MS_MAX,
  });
  const grace = outageGraceMs === undefined ? {} : { outageGrace: outageGraceMs };
  const lock = await client.mutex(String(number)).acquire({ ttl: ttlSeconds * 1_000, ...grace });
  const instance: Instance = {
    revision: 0,
    isLost: () => lock.state === 'lost',
    isAtRisk: () => lock.remainingMs === 0 && lock.state === 'jeopardy',
  };
  return new Promise((resolve, reject) => {
    const watch = async (): Promise<void> => {
      for await (const { kind, revision } of client.watch(KEY)) {
        if (kind === 'events') instance.revision = revision;
        resolve(instance);
      }
    };
    watch().catch(reject);
  });
}

type FaultHandling = Required<NonNullable<IOptions['faultHandling']>>;

/** The default backoff of `etcd3` grows to 30 s. */
const watchBackoff = (): FaultHandling['watchBackoff'] => ({
  duration: Math.random() * WATCH_RETRY_MS_MAX,
  next: watchBackoff,
});
/** The default policy of `etcd3` blocks a host for 5 s after three failures. `etcd3` calls only `execute`. */
export const NO_CIRCUIT_BREAKER = { execute: async (call: () => unknown) => call() } as ReturnType<
  FaultHandling['host']
>;

async function startEtcd({ endpoints, tls, auth, ttlSeconds }: FleetTarget, number: number): Promise<Instance> {
  const client = new Etcd3({
    // With one target for all members, grpc-js keeps one connection. With a list, `etcd3` connects to every member.
    hosts: `ipv4:${endpoints.map((_, index) => endpoints[(number + index) % endpoints.length]).join()}`,
    ...(tls && {
      credentials: {
        rootCertificate: Buffer.from(tls.ca),
        certChain: Buffer.from(tls.cert),
        privateKey: Buffer.from(tls.key),
      },
    }),
    ...(auth && { auth: { username: auth.user, password: auth.password } }),
    faultHandling: { host: () => NO_CIRCUIT_BREAKER, watchBackoff: watchBackoff() },
  });
  // These are the requests of `client.lock`, which does not report the loss of its lease.
  const [key, lease] = [`${PREFIX}${number}`, client.lease(ttlSeconds)];
  await client
    .if(key, 'Create', '==', 0)
    .then(
      client
        .put(key)
        .value('')
        .lease(await lease.grant()),
    )
    .commit();
  const instance: Instance = { revision: 0, isLost: () => lease.revoked(), isAtRisk: () => false };
  const watcher = await client.watch().key(WATCHED_KEY).create();
  watcher.on('put', (entry) => (instance.revision = Number(entry.mod_revision)));
  // `etcd3` would skip the missed events if its new stream broke before it had delivered them.
  watcher.on('disconnected', () => (watcher.request.start_revision = instance.revision + 1));
  return instance;
}
