/**
 * Searches for members that joined after an earlier bootstrap, and may still have the data when all initial members
 * have lost theirs: the later pods of a StatefulSet, and the peers that dial this member. The findings are not stored,
 * so an operator can discard them with a restart.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import type { ServerConfig } from '../config/config.ts';
import { shareAddress } from '../lib/endpoint-url.ts';
import type { ReadScale } from '../membership/stateful-set.ts';
import { systemErrorCode } from '../storage/files.ts';
import type { Certificates } from '../tls/certificates.ts';
import { fetchDescriptionFrom } from './cluster-info.ts';
import { PeerProbes } from './peer-probes.ts';
import type { Survey } from './rules/bootstrap-rules.ts';
import {
  type DataHolder,
  type Observer,
  type Sighting,
  WAITING_TO_JOIN,
  withoutSurplusPods,
  withSighting,
} from './rules/data-holders.ts';

/**
 * How long bootstrap waits for a peer that exists but has never responded, as while it loads its state. The wait is
 * limited because its pod may never start, or the host may not be a member at all.
 */
const SILENT_MAX_MS = 60_000;
/** Any program can dial the peer port, and a single holder already prevents the bootstrap. */
const HOLDERS_MAX = 32;
const SCALE_INTERVAL_MS = 2_000;
const ADVICE =
  'this member does not bootstrap, because the members in dataAt have data of its cluster. To keep the data, start them and, if they have no quorum, recover one with --force-new-cluster. To start an empty cluster instead, stop them, delete their data, and restart the waiting members';

type LaterConfig = Pick<
  ServerConfig,
  'name' | 'initialClusterToken' | 'initialAdvertisePeerUrls' | 'laterPeerUrls' | 'joinsByItself'
>;

export interface LaterDeps {
  readonly certificates: Certificates | undefined;
  readonly readScale?: ReadScale;
}

export class LaterMembers {
  readonly #config: LaterConfig;
  readonly #deps: LaterDeps;
  readonly #observer: Observer;
  readonly #callers: PeerProbes;
  #holders: readonly DataHolder[] = [];
  #silentSince: number | undefined;
  /** When this member last read the scale of its StatefulSet. */
  #scaleReadAt: number | undefined;

  constructor(config: LaterConfig, deps: LaterDeps) {
    this.#config = config;
    this.#deps = deps;
    this.#observer = {
      name: config.name,
      token: config.initialClusterToken,
      peerUrls: config.initialAdvertisePeerUrls.map(({ url }) => url),
      laterUrls: config.laterPeerUrls.map(({ url }) => url),
    };
    this.#callers = new PeerProbes([], deps.certificates, (sighting) => this.record(sighting));
  }

  /** The URLs of the peers on which this member has seen its cluster's data. */
  get holderUrls(): readonly string[] {
    return this.#holders.flatMap(({ peerUrls }) => peerUrls);
  }

  /** Returns the log fields that explain why this member does not bootstrap. */
  advice(): { readonly dataAt?: readonly string[]; readonly advice?: string } {
    return this.#holders.length === 0 ? {} : { dataAt: this.holderUrls, advice: ADVICE };
  }

  /** Probes the peer that advertised `peerUrls` in a handshake. */
  onCaller(peerUrls: readonly string[]): void {
    this.#callers.onCaller(peerUrls);
  }

  record(sighting: Sighting): void {
    this.#holders = withSighting(this.#holders, this.#observer, sighting).slice(0, HOLDERS_MAX);
  }

  /** Gives silent peers their full time again, for a new attempt to bootstrap. */
  resetTimeout(): void {
    this.#silentSince = undefined;
  }

  /** Polls the later pods, the callers and the known holders once. */
  async survey(): Promise<Survey> {
    const pending: string[] = [];
    const pods = this.#config.laterPeerUrls.map(async ({ url, host }) => {
      const response = await this.#poll([url]);
      if (typeof response === 'string' && (await hostExists(host))) pending.push(`${url}: ${response}`);
    });
    const others = this.#holders.filter(({ peerUrls }) => !shareAddress(peerUrls, this.#observer.laterUrls));
    await Promise.all([...pods, ...others.map(({ peerUrls }) => this.#poll(peerUrls)), this.#callers.probeAll()]);
    for (const { peerUrls, response } of this.#callers.callerResults())
      if (typeof response === 'string' && !response.includes(WAITING_TO_JOIN))
        pending.push(`${peerUrls.join()}: has dialed this member: ${response}`);
    await this.#dropSurplusPods();
    const now = performance.now();
    if (pending.length > 0) this.#silentSince ??= now;
    const hasTimedOut = this.#silentSince !== undefined && now - this.#silentSince >= SILENT_MAX_MS;
    return { holders: this.#holders, pending: hasTimedOut ? [] : pending };
  }

  async #poll(peerUrls: readonly string[]): Promise<Sighting['response']> {
    const response = await fetchDescriptionFrom(peerUrls, this.#deps.certificates);
    this.record({ peerUrls, response });
    return response;
  }

  async #dropSurplusPods(): Promise<void> {
    const isNeeded = this.#config.joinsByItself && this.#holders.some(({ state }) => state === 'silent');
    const isDue = this.#scaleReadAt === undefined || performance.now() - this.#scaleReadAt >= SCALE_INTERVAL_MS;
    if (!isNeeded || !isDue) return;
    this.#scaleReadAt = performance.now();
    // Without access to the StatefulSet, any pod may return.
    const scale = await this.#deps.readScale?.().catch(() => undefined);
    if (scale !== undefined) this.#holders = withoutSurplusPods(this.#holders, this.#observer, scale);
  }
}

/** Returns false for an IP address, and for a name that DNS does not know, such as that of an absent pod. */
async function hostExists(host: string): Promise<boolean> {
  if (isIP(host) !== 0) return false;
  return lookup(host).then(
    () => true,
    (error: unknown) => systemErrorCode(error) !== 'ENOTFOUND',
  );
}
