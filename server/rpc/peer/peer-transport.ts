/**
 * The gRPC transport between members. Each member keeps two streams to each peer, one for small messages and one for
 * log entries, and opens another connection for each snapshot. Both sides verify cluster ID and member ID first.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { type Client, type ClientWritableStream, status } from '@grpc/grpc-js';
import { type Hello, PeerDefinition, SnapshotChunk, SnapshotReply } from '../../../proto/gen/quorate/internal/peer.ts';
import { type EndpointUrl, parseEndpointUrl } from '../../lib/endpoint-url.ts';
import type { Clock } from '../../lib/clock.ts';
import { safeInteger } from '../../lib/integers.ts';
import type { Logger } from '../../lib/logger.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import { PeerStatsTable } from '../../stats/peer-stats.ts';
import type { OutgoingSnapshot, PeerMessage, PeerReceiver, PeerTransport } from '../../node/ports.ts';
import type { Certificates } from '../../tls/certificates.ts';
import { createGrpcServer, type GrpcServer, type GrpcServerKind } from '../grpc/connections.ts';
import { UNLIMITED } from '../call/partial-message.ts';
import { MethodRegistry, methodPath } from '../call/registry.ts';
import { decodeMessage, encodeMessage, passBytes } from '../framing/codec.ts';
import { IncomingMessages } from '../call/incoming-messages.ts';
import type { MessageStream, StreamReader } from '../call/message-stream.ts';
import {
  hello,
  helloFrame,
  helloIn,
  helloRefusal,
  channelOf,
  messagesFrom,
  type PeerIdentity,
  type PeerChannel,
  REMOVED,
  removalMessage,
} from './peer-frames.ts';
import { Listeners } from '../listener/listeners.ts';
import { type AddressHints, hintedRoute, memoryHints, type PeerRoute, sourceIpOf } from './address-hints.ts';
import { serveAdmission, serveDescription } from './describe.ts';
import { ExitDetector } from './exit-detector.ts';
import { EXCHANGE_PATH, PEER_MESSAGE_BYTES_MAX, peerClient, type PeerTarget } from './peer-client.ts';
import { PeerLink } from './peer-link.ts';
import { PeerReports } from './peer-reports.ts';
import { serveState, type StateSource } from './state-fetch.ts';

const SNAPSHOT_PATH = methodPath(PeerDefinition, PeerDefinition.methods.installSnapshot);
const CHANNELS: readonly PeerChannel[] = ['control', 'bulk'];
/** The HTTP/2 receive window: enough for 1.6 Gbit/s at a round trip of 40 ms. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/** A snapshot transfer is canceled if it makes no progress for this long. */
const SNAPSHOT_STALL_MS = 30_000;
/** A refused peer redials several times per second, so each reason is logged only this often. */
const REFUSAL_LOG_MS = 10_000;

/** The URLs of each peer, by member ID. Connection attempts rotate through them. */
export type PeerUrls = ReadonlyMap<bigint, readonly string[]>;

export interface PeerTransportDeps {
  readonly identity: PeerIdentity;
  readonly listen: readonly EndpointUrl[];
  /** The TLS certificates for listening on and connecting to `https` URLs. */
  readonly certificates?: Certificates | undefined;
  /** The peers at startup. `update` replaces them. */
  readonly peers: PeerUrls;
  /** Stores the source addresses of peers. Default: they are kept in memory. */
  readonly hints?: AddressHints | undefined;
  /** Returns the encoded DescribeReply for a process that is about to join. */
  readonly describe?: () => Buffer;
  /** Handles a new member's request to join, by adding it to the cluster's membership. */
  readonly admit?: (applicant: { readonly name: string; readonly peerUrls: readonly string[] }) => Promise<void>;
  /** Opens a snapshot to repair a member whose state hash has diverged. Rejects unless this member is the leader. */
  readonly openState?: () => Promise<StateSource>;
  /** Called when a peer reports that this member was removed from the cluster. */
  readonly onRemoved?: () => void;
  /** Called with the advertised URLs of a peer that dials this member with another cluster ID. */
  readonly onOtherCluster?: (peerUrls: readonly string[]) => void;
  /** The gRPC implementation for incoming calls and outgoing streams. Default: `builtin`. */
  readonly grpcServer?: GrpcServerKind | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Collects the per-peer metrics. Default: they are discarded. */
  readonly stats?: PeerStatsTable;
}

export class GrpcPeerTransport implements PeerTransport {
  /** Exchanges diagnosis reports with the peers. */
  readonly reports: PeerReports;
  readonly #deps: PeerTransportDeps;
  readonly #hints: AddressHints;
  readonly #server: GrpcServer;
  readonly #links = new Map<bigint, Readonly<Record<PeerChannel, PeerLink> & { exits: ExitDetector }>>();
  /** The URLs that each peer advertised in its handshake, by member ID. */
  readonly #advertisedUrls = new Map<bigint, readonly string[]>();
  /** The sender's member ID for each incoming stream whose handshake was accepted. */
  readonly #senders = new Map<MessageStream, bigint>();
  readonly #stats: PeerStatsTable;
  readonly #refusals: LogThrottle;
  #peers: PeerUrls;
  #removed: ReadonlySet<bigint> = new Set();
  #listeners: Listeners | undefined;
  #listening: readonly EndpointUrl[] = [];
  #receiver: PeerReceiver | undefined;

  constructor(deps: PeerTransportDeps) {
    this.#hints = deps.hints ?? memoryHints();
    const { directoryId } = this.#hints;
    const identity = { ...deps.identity, directoryId, processId: randomBytes(8).readBigUInt64BE() };
    this.#deps = { ...deps, identity };
    this.#peers = deps.peers;
    this.#refusals = new LogThrottle(deps.clock, REFUSAL_LOG_MS);
    this.#stats = deps.stats ?? new PeerStatsTable(deps.clock);
    const { describe, admit, openState, clock, logger } = deps;
    const methods = new MethodRegistry();
    methods.streams.set(EXCHANGE_PATH, (stream) => this.#exchange(stream));
    methods.streams.set(SNAPSHOT_PATH, (stream) => this.#install(stream));
    if (describe !== undefined) serveDescription(methods, describe);
    if (admit !== undefined) serveAdmission(methods, admit);
    if (openState !== undefined) serveState(methods, { openState, refusalOf: (sent) => this.#refusalOf(sent), clock });
    this.reports = new PeerReports(methods, {
      identity,
      refusalOf: (sent) => this.#refusalOf(sent),
      targetOf: (peer) => this.#connectedTarget(peer),
    });
    // No read throttle: a leader's messages to this follower must not wait behind this member's clients.
    const limits = { receiveBytesMax: PEER_MESSAGE_BYTES_MAX, budget: UNLIMITED, windowBytes: WINDOW_BYTES };
    this.#server = createGrpcServer(deps.grpcServer, { methods, clock, logger, ...limits });
  }

  /** The URLs of `listen`, in order, with port 0 replaced by the port that was bound. */
  get listening(): readonly EndpointUrl[] {
    return this.#listening;
  }

  /** Binds the peer URLs. Call it before `start`. Rejects with ListenError if an address cannot be bound. */
  async listen(): Promise<void> {
    const onConnection = (socket: Socket): void => this.#server.accept(socket);
    this.#listeners = new Listeners({ ...this.#deps, onConnection, isPeerPort: true });
    this.#listening = await this.#listeners.listen(this.#deps.listen);
  }

  async start(receiver: PeerReceiver): Promise<void> {
    this.#receiver = receiver;
    this.update(this.#peers, this.#removed);
  }

  /** Applies a membership change. Streams from members in `removed` are rejected with an error that names the removal. */
  update(peers: PeerUrls, removed: ReadonlySet<bigint>): void {
    this.#peers = peers;
    this.#removed = removed;
    for (const peer of removed) this.#forget(peer);
    for (const peer of peers.keys()) this.#link(peer);
    for (const [stream, from] of this.#senders) if (removed.has(from)) this.#refuse(stream, removalMessage(from));
  }

  #link(peer: bigint): void {
    const receiver = this.#receiver;
    const urls = (): readonly string[] => [
      ...new Set([...(this.#peers.get(peer) ?? []), ...(this.#advertisedUrls.get(peer) ?? [])]),
    ];
    if (receiver === undefined || this.#links.has(peer) || urls().length === 0) return;
    const { identity, certificates, grpcServer, clock, logger, onRemoved } = this.#deps;
    const peerStats = this.#stats.of(peer);
    const exits = new ExitDetector({
      clock,
      closedRoute: (): PeerRoute | undefined => (links.control.level === undefined ? links.control.route : undefined),
      exited: () => receiver.exited(peer),
    });
    const broken = (reason: string): void => {
      peerStats.sendFailures += 1;
      receiver.unreachable(peer);
      exits.check();
      if (reason.includes(REMOVED)) onRemoved?.();
    };
    const deps = { identity, peer, urls, certificates, grpcServer, clock, logger, broken, peerStats };
    const link = (lane: PeerChannel): PeerLink => new PeerLink({ ...deps, lane });
    const links = { control: link('control'), bulk: link('bulk'), exits };
    this.#links.set(peer, links);
    for (const lane of CHANNELS) links[lane].start(this.#hintOf(peer));
  }

  #hintOf(peer: bigint, hint = this.#hints.get(peer)): PeerRoute | undefined {
    return hintedRoute(hint, this.#peers.get(peer) ?? [], this.#advertisedUrls.get(peer) ?? []);
  }

  /** Stores the source of an accepted handshake. A peer without a directory ID gets no hint. */
  #learnHint({ from, directoryId }: Hello, address: string): PeerRoute | undefined {
    const ip = sourceIpOf(address);
    const hint = ip === undefined || directoryId === 0n ? undefined : { ip, directoryId };
    const route = hint && this.#hintOf(from, hint);
    if (hint === undefined || route === undefined) this.#hints.delete(from);
    else this.#hints.set(from, hint);
    return route;
  }

  /** Returns the target at which the peer is connected, or the reason why it is not. */
  #connectedTarget(peer: bigint): (PeerTarget & PeerRoute) | string {
    const link = this.#links.get(peer)?.control;
    if (link?.level === undefined) return link?.problem ?? 'not connected';
    return { ...link.route, certificates: this.#deps.certificates };
  }

  #forget(peer: bigint): void {
    this.#unlink(peer);
    this.#hints.delete(peer);
  }

  #unlink(peer: bigint): void {
    const links = this.#links.get(peer);
    this.#links.delete(peer);
    this.#advertisedUrls.delete(peer);
    this.#stats.forget(peer);
    for (const lane of CHANNELS) links?.[lane].stop();
    links?.exits.stop();
  }

  send(to: bigint, message: PeerMessage): void {
    this.#links.get(to)?.[channelOf(message)].send(message);
  }

  levelOf(peer: bigint): number | undefined {
    return this.#links.get(peer)?.control.level;
  }

  /** Returns the reason why the peer is disconnected, if one is known. */
  problemOf(peer: bigint): string | undefined {
    return this.#links.get(peer)?.control.problem;
  }

  async sendSnapshot(to: bigint, snapshot: OutgoingSnapshot): Promise<number> {
    const route = this.#links.get(to)?.control.route;
    if (route === undefined) throw new Error(`no address of member ${to.toString(16)}`);
    const client = peerClient({ ...route, certificates: this.#deps.certificates });
    const { snapshots } = this.#stats.of(to);
    try {
      const index = await this.#stream(client, hello(this.#deps.identity, to, 'snapshot', route.directoryId), snapshot);
      snapshots.sent += 1;
      return index;
    } catch (error) {
      snapshots.sendFailures += 1;
      throw error;
    } finally {
      client.close();
    }
  }

  async stop(): Promise<void> {
    this.#receiver = undefined;
    for (const peer of [...this.#links.keys()]) this.#unlink(peer);
    this.#listeners?.stopListening();
    this.#listeners?.destroyConnections();
    this.#server.close();
  }

  #stream(client: Client, greeting: Hello, snapshot: OutgoingSnapshot): Promise<number> {
    const { clock } = this.#deps;
    return new Promise<number>((resolve, reject) => {
      const call = client.makeClientStreamRequest(SNAPSHOT_PATH, passBytes, passBytes, (error, reply?: Buffer) => {
        stall.cancel();
        if (error !== null || reply === undefined) reject(error ?? new Error('no reply'));
        else resolve(safeInteger(decodeMessage(SnapshotReply, reply).index));
      });
      const giveUp = (): void => call.cancel();
      let stall = clock.setTimer(giveUp, SNAPSHOT_STALL_MS);
      const progress = (): void => {
        stall.cancel();
        stall = clock.setTimer(giveUp, SNAPSHOT_STALL_MS);
      };
      const opening = { hello: greeting, term: BigInt(snapshot.term) };
      call.write(encodeMessage(SnapshotChunk, { chunk: { $case: 'opening', value: opening } }));
      this.#pump(call, snapshot, progress).then(
        () => call.end(),
        (error: unknown) => {
          call.cancel();
          reject(error);
        },
      );
    });
  }

  /** Writes the snapshot's chunks no faster than the receiver reads them. */
  async #pump(call: ClientWritableStream<Buffer>, snapshot: OutgoingSnapshot, progress: () => void): Promise<void> {
    const over = new AbortController();
    call.once('error', () => over.abort());
    while (!over.signal.aborted) {
      const data = await snapshot.nextChunk();
      if (data === undefined) return;
      const hasRoom = call.write(encodeMessage(SnapshotChunk, { chunk: { $case: 'data', value: data } }));
      // A failure only ends this wait for 'drain'. The snapshot call's own callback reports the error.
      if (!hasRoom) await once(call, 'drain', { signal: over.signal }).catch(() => undefined);
      progress();
    }
  }

  #exchange(stream: MessageStream): StreamReader {
    let from: bigint | undefined;
    let isUsed = false;
    return {
      message: (bytes) => {
        try {
          if (from === undefined) from = this.#acceptHello(stream, helloIn(bytes));
          else {
            this.#countReceived(from, bytes.length);
            const messages = messagesFrom(bytes);
            isUsed ||= this.#markUsed(from, stream, messages);
            this.#deliver(from, messages);
          }
        } catch (error) {
          if (from !== undefined && this.#links.has(from)) this.#stats.of(from).receiveFailures += 1;
          this.#refuse(stream, String(error));
        }
      },
      halfClosed: () => stream.end(),
      // This side writes only its handshake reply, so there is no backpressure to handle.
      drained: () => undefined,
      closed: () => this.#onStreamClosed(stream),
    };
  }

  /** Passes an incoming stream to the sender's exit detector. Returns false if that is not possible yet. */
  #markUsed(from: bigint, stream: MessageStream, [first]: readonly PeerMessage[]): boolean {
    const exits = this.#links.get(from)?.exits;
    if (exits === undefined || first === undefined) return false;
    exits.incomingUsed(channelOf(first), stream);
    return true;
  }

  /** Closes our streams to a non-member when its last incoming stream closes, so made-up member IDs cannot pile up. */
  #onStreamClosed(stream: MessageStream): void {
    const from = this.#senders.get(stream);
    this.#senders.delete(stream);
    if (from === undefined) return;
    this.#links.get(from)?.exits.incomingClosed(stream);
    if (this.#peers.has(from) || [...this.#senders.values()].includes(from)) return;
    this.#forget(from);
  }

  /** Validates and answers a peer's handshake. Returns the peer's member ID, or undefined if it is rejected. */
  #acceptHello(stream: MessageStream, greeting: Hello | undefined): bigint | undefined {
    const { identity } = this.#deps;
    const refusal = helloRefusal(greeting, identity, (id) => this.#removed.has(id));
    if (refusal !== undefined || greeting === undefined) {
      const isHinted = greeting !== undefined && greeting.toDirectoryId !== 0n;
      this.#refuse(stream, refusal ?? 'no hello', isHinted ? 'debug' : 'error');
      if (greeting !== undefined && greeting.clusterId !== identity.clusterId)
        this.#deps.onOtherCluster?.(greeting.peerUrls.flatMap(canonical));
      return undefined;
    }
    stream.write(helloFrame(identity, greeting.from, greeting.lane));
    this.#senders.set(stream, greeting.from);
    // Also dial the URLs that the peer advertises in its handshake. Our member list may be too old to have its current
    // address, and our replies would then not reach it.
    this.#advertisedUrls.set(greeting.from, greeting.peerUrls.flatMap(canonical));
    const hint = this.#learnHint(greeting, stream.credentials.address());
    this.#link(greeting.from);
    const links = this.#links.get(greeting.from);
    for (const lane of CHANNELS) links?.[lane].onPeerHello(greeting.processId, hint);
    return greeting.from;
  }

  #countReceived(from: bigint, bytes: number): void {
    if (!this.#links.has(from)) return;
    const peerStats = this.#stats.of(from);
    peerStats.lastContactAt = this.#deps.clock.now();
    peerStats.receivedBytes += bytes;
  }

  #deliver(from: bigint, messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      // Drop a Raft message whose sender differs from the member ID in the stream's handshake.
      if (message.kind === 'raft' && message.message.from !== from) continue;
      this.#receiver?.receive(from, message);
    }
  }

  /** Returns the reason for denying a state transfer or a report. Only members, which hold the data anyway, get them. */
  #refusalOf(greeting: Hello | undefined): string | undefined {
    const refusal = helloRefusal(greeting, this.#deps.identity, (id) => this.#removed.has(id));
    return refusal ?? (this.#peers.has(greeting?.from ?? 0n) ? undefined : 'the sender is not a member');
  }

  #refuse(stream: MessageStream, reason: string, level: 'debug' | 'error' = 'error'): void {
    if (level === 'debug' || this.#refusals.isDue(reason))
      this.#deps.logger[level]('peer refused', { peer: stream.credentials.address(), reason });
    stream.end({ code: status.FAILED_PRECONDITION, details: reason });
  }

  #install(stream: MessageStream): StreamReader {
    const messages = new IncomingMessages(stream);
    this.#takeSnapshot(messages).then(
      (index) => {
        stream.write(encodeMessage(SnapshotReply, { index: BigInt(index) }));
        stream.end();
      },
      (error: unknown) => stream.end({ code: status.FAILED_PRECONDITION, details: String(error) }),
    );
    return messages;
  }

  async #takeSnapshot(messages: IncomingMessages): Promise<number> {
    const receiver = this.#receiver;
    if (receiver === undefined) throw new Error('this member is not serving');
    const iterator = messages[Symbol.asyncIterator]();
    const { value: first } = await iterator.next();
    const chunk = first && decodeMessage(SnapshotChunk, first).chunk;
    const opening = chunk?.$case === 'opening' ? chunk.value : undefined;
    const refusal = helloRefusal(opening?.hello, this.#deps.identity, (id) => this.#removed.has(id));
    if (opening?.hello === undefined || refusal !== undefined) throw new Error(refusal);
    const { from } = opening.hello;
    const snapshots = this.#links.has(from) ? this.#stats.of(from).snapshots : undefined;
    try {
      const snapshot = { from, term: safeInteger(opening.term), chunks: dataOf(iterator) };
      const index = await receiver.receiveSnapshot(snapshot);
      if (snapshots !== undefined) snapshots.received += 1;
      return index;
    } catch (error) {
      if (snapshots !== undefined) snapshots.receiveFailures += 1;
      throw error;
    }
  }
}

/** Returns a peer's advertised URL in canonical form, or an empty list if it does not parse. */
function canonical(url: string): readonly string[] {
  try {
    return [parseEndpointUrl(url).url];
  } catch {
    return [];
  }
}

async function* dataOf(messages: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const bytes of messages) {
    const { chunk } = decodeMessage(SnapshotChunk, bytes);
    if (chunk?.$case === 'data') yield chunk.value;
  }
}
