/**
 * Builds `initial-cluster` from DNS, as etcd does: each SRV record names one peer URL, and the record that matches the
 * advertised peer URL is this member. Startup waits for a missing record, because a different member list would
 * bootstrap a different cluster.
 */
import { lookup } from 'node:dns/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { clusterIdOf, memberIdOf } from '../config/cluster-ids.ts';
import type { InitialMember, ServerConfig } from '../config/config.ts';
import { FatalError } from '../host/exit-codes.ts';
import { compareBigints } from '../lib/bytes.ts';
import { addressOf, type EndpointUrl, endpointUrl, type Scheme, schemeOf } from '../lib/endpoint-url.ts';
import { systemErrorCode } from '../storage/files.ts';
import { type WaitOptions, StartupWait } from './startup-wait.ts';

const POLL_INTERVAL_MS = 2_000;
/** DNS error codes for a name that does not exist or has no SRV record. */
const NOT_FOUND_CODES: readonly unknown[] = ['ENOTFOUND', 'ENODATA'];

/** Resolves the SRV records of a name, like `resolveSrv` of `node:dns/promises`. */
export type ResolveSrv = (name: string) => Promise<readonly { readonly name: string; readonly port: number }[]>;

export interface DiscoveryDeps extends WaitOptions {
  readonly resolveSrv: ResolveSrv;
}

/**
 * Calls `begin` with the members found in DNS, and restarts it if the records change while it waits. Otherwise members
 * that saw different records would wait for each other forever.
 */
export async function withDiscovered<T>(
  config: ServerConfig,
  deps: DiscoveryDeps,
  begin: (config: ServerConfig, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { resolveSrv, logger, signal } = deps;
  for (;;) {
    const urls = await discover(config, deps);
    logger.info('members found in DNS', { peerUrls: urls.all.map(({ url }) => url) });
    const changed = new AbortController();
    const over = new AbortController();
    const stopping = signal === undefined ? changed.signal : AbortSignal.any([changed.signal, signal]);
    void untilChanged(config, urls, resolveSrv, over.signal).then(
      () => changed.abort(),
      () => undefined,
    );
    try {
      return await begin(withMembers(config, urls), stopping);
    } catch (error) {
      const isStopRequested = signal?.aborted === true || !changed.signal.aborted;
      if (isStopRequested || !(error instanceof FatalError && error.reason === 'stopped')) throw error;
    } finally {
      over.abort();
    }
  }
}

/** Returns `config` with the members that one DNS lookup finds, or unchanged if it finds no usable list. */
export async function discoverOnce(
  config: ServerConfig,
  { resolveSrv, logger, signal }: DiscoveryDeps,
): Promise<ServerConfig> {
  const found = await new StartupWait(POLL_INTERVAL_MS, signal).orStopped(resolveMembers(config, resolveSrv));
  if ('all' in found) return withMembers(config, found);
  logger.warn('starting without the members in DNS', { domain: config.discoverySrv, reasons: found.reasons });
  return config;
}

interface Discovered {
  /** The peer URLs of all records, sorted. */
  readonly all: readonly EndpointUrl[];
  /** This member's record. A member that joins an existing cluster need not have one. */
  readonly own: EndpointUrl | undefined;
}

/** The reasons why DNS has not yet returned a usable member list. */
interface Missing {
  readonly reasons: readonly string[];
}

async function discover(config: ServerConfig, { resolveSrv, logger, signal }: DiscoveryDeps): Promise<Discovered> {
  const wait = new StartupWait(POLL_INTERVAL_MS, signal);
  for (;;) {
    const found = await wait.orStopped(resolveMembers(config, resolveSrv));
    if ('all' in found) return found;
    const { reasons } = found;
    await wait.pause(() => logger.warn('waiting for the members in DNS', { domain: config.discoverySrv, reasons }));
  }
}

async function untilChanged(
  config: ServerConfig,
  before: Discovered,
  resolveSrv: ResolveSrv,
  signal: AbortSignal,
): Promise<void> {
  const textOf = ({ all }: Discovered): string => all.map(({ url }) => url).join();
  for (;;) {
    await delay(POLL_INTERVAL_MS, undefined, { signal, ref: false });
    const found = await resolveMembers(config, resolveSrv);
    if ('all' in found && textOf(found) !== textOf(before)) return;
  }
}

async function resolveMembers(config: ServerConfig, resolveSrv: ResolveSrv): Promise<Discovered | Missing> {
  const service = (kind: string): string =>
    `_${[kind, config.discoverySrvName].filter((part) => part !== '').join('-')}._tcp.${config.discoverySrv}`;
  const plain = service('etcd-server');
  const secure = service('etcd-server-ssl');
  const reasons: string[] = [];
  const records = async (name: string, scheme: Scheme): Promise<readonly EndpointUrl[]> => {
    try {
      const found = await resolveSrv(name);
      return found.map(({ name: host, port }) => endpointUrl(host.toLowerCase().replace(/\.$/, ''), port, scheme));
    } catch (error) {
      if (!NOT_FOUND_CODES.includes(systemErrorCode(error))) reasons.push(`${name}: ${String(error)}`);
      return [];
    }
  };
  const all = (await Promise.all([records(plain, 'http'), records(secure, 'https')])).flat();
  if (all.length + reasons.length === 0) reasons.push(`${plain} has no SRV record`);
  if (reasons.length > 0) return { reasons };
  return withOwn(
    config,
    all.toSorted((a, b) => (a.url < b.url ? -1 : 1)),
    plain,
  );
}

async function withOwn(
  { initialAdvertisePeerUrls: advertised, initialClusterState }: ServerConfig,
  all: readonly EndpointUrl[],
  name: string,
): Promise<Discovered | Missing> {
  const reasons: string[] = [];
  const isOwn = async (record: EndpointUrl): Promise<boolean> => {
    const near = advertised.filter((own) => own.port === record.port && schemeOf(own) === schemeOf(record));
    if (near.length === 0) return false;
    if (near.some(({ host }) => host === record.host)) return true;
    try {
      const addresses = await Promise.all([record, ...near].map(({ host }) => lookup(host, { all: true })));
      const [theirs = [], ...ours] = addresses.map((each) => each.map(({ address }) => address));
      return ours.flat().some((address) => theirs.includes(address));
    } catch (error) {
      reasons.push(String(error));
      return false;
    }
  };
  const owns = await Promise.all(all.map(isOwn));
  const [own, ...more] = all.filter((_, place) => owns[place]);
  const urls = advertised.map(({ url }) => url).join();
  if (more.length > 0) return { reasons: [`${name} names this member, at ${urls}, more than once`] };
  if (own !== undefined || initialClusterState === 'existing') return { all, own };
  return { reasons: [...reasons, `${name} does not name this member, at ${urls}`] };
}

/** Returns `config` with the discovered members. Each is named by its address until it publishes its own name. */
function withMembers(config: ServerConfig, { all, own }: Discovered): ServerConfig {
  const member = ({ url, host, port }: EndpointUrl): InitialMember => ({
    id: memberIdOf([url], config.initialClusterToken),
    name: addressOf({ host, port }),
    peerUrls: [url],
  });
  const initialCluster = all.map(member).sort((a, b) => compareBigints(a.id, b.id));
  const identity = own === undefined ? {} : { memberId: member(own).id, initialAdvertisePeerUrls: [own] };
  return { ...config, ...identity, initialCluster, clusterId: clusterIdOf(initialCluster.map(({ id }) => id)) };
}
