/** Keeps the latest description of each named peer, and of peers that dial this member from another cluster. */
import { shareAddress } from '../lib/endpoint-url.ts';
import type { Description } from '../storage/codec/description.ts';
import type { NamedPeer } from '../storage/data-dir/identity.ts';
import type { Certificates } from '../tls/certificates.ts';
import { fetchDescriptionFrom } from './cluster-info.ts';
import type { Sighting } from './rules/data-holders.ts';
import type { GuardedMember } from './rules/guard-rules.ts';
import type { DescribedPeer } from './rules/other-clusters.ts';

/** Any program can dial the peer port, so the callers, their URLs and the rate of their probes are limited. */
export const CALLERS_MAX = 16;
export const CALLER_URLS_MAX = 4;
const PROBE_PAUSE_MIN_MS = 100;
/** A caller is forgotten when it has not dialed for this long. */
const CALLER_IDLE_MS = 10_000;

interface Target extends NamedPeer {
  /** The result of the latest probe: a description, or an error message. */
  response?: Description | string;
  probe?: Promise<void> | undefined;
  probedAt?: number;
  calledAt?: number;
}

export class PeerProbes {
  #named: readonly Target[];
  readonly #certificates: Certificates | undefined;
  readonly #onResponse: ((sighting: Sighting) => void) | undefined;
  #callers: Target[] = [];

  constructor(
    named: readonly NamedPeer[],
    certificates: Certificates | undefined,
    onResponse?: (sighting: Sighting) => void,
  ) {
    this.#named = named.map((peer) => ({ ...peer }));
    this.#certificates = certificates;
    this.#onResponse = onResponse;
  }

  /** Returns the peers that responded to their latest probe. */
  responses(): Pick<GuardedMember, 'named' | 'callers'> {
    const described = ({ name, peerUrls, response }: Target): readonly DescribedPeer[] =>
      typeof response === 'object' ? [{ name, peerUrls, description: response }] : [];
    return { named: this.#named.flatMap(described), callers: this.#callers.flatMap(described) };
  }

  /** Returns the result of the latest probe of each caller. */
  callerResults(): readonly Sighting[] {
    return this.#callers.map(({ peerUrls, response = 'no response yet' }) => ({ peerUrls, response }));
  }

  /** Returns the name and the error of each named peer whose latest probe failed. */
  failures(): readonly string[] {
    return this.#named.flatMap(({ name, response }) =>
      typeof response === 'string' ? [`${name}: ${response.trim()}`] : [],
    );
  }

  /** From now on, only peers that dial this member are probed. */
  forgetNamed(): void {
    this.#named = [];
  }

  /** Probes every peer. A peer has at most one probe in flight, and a silent peer does not delay the others. */
  async probeAll(): Promise<void> {
    this.#callers = this.#callers.filter(({ calledAt = 0 }) => performance.now() - calledAt < CALLER_IDLE_MS);
    await Promise.all([...this.#named, ...this.#callers].map((target) => this.#probe(target)));
  }

  /** Probes the peer that advertised `peerUrls` in a handshake. */
  onCaller(peerUrls: readonly string[]): void {
    const urls = peerUrls.slice(0, CALLER_URLS_MAX);
    let target = [...this.#named, ...this.#callers].find((known) => shareAddress(known.peerUrls, urls));
    if (target === undefined) {
      if (urls.length === 0 || this.#callers.length >= CALLERS_MAX) return;
      target = { name: '', peerUrls: urls };
      this.#callers.push(target);
    }
    target.calledAt = performance.now();
    const isDue = target.calledAt - (target.probedAt ?? -Infinity) >= PROBE_PAUSE_MIN_MS;
    if (isDue) void this.#probe(target);
  }

  #probe(target: Target): Promise<void> {
    const probe = async (): Promise<void> => {
      target.response = await fetchDescriptionFrom(target.peerUrls, this.#certificates);
      target.probedAt = performance.now();
      target.probe = undefined;
      this.#onResponse?.({ peerUrls: target.peerUrls, response: target.response });
    };
    return (target.probe ??= probe());
  }
}
