/**
 * Members talk to each other over gRPC on the peer port. Each pair keeps two streams in either direction, one for small
 * messages and one for entries, and a stream of its own for a snapshot. Both sides check cluster and member id before
 * anything else is said.
 */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { type Client, type ClientWritableStream, status } from '@grpc/grpc-js';
import { type Hello, PeerDefinition, SnapshotChunk, SnapshotReply } from '@quorate/proto/quorate/internal/peer.js';
import { type EndpointUrl, parseEndpointUrl } from '../../lib/endpoint-url.js';
import type { Clock } from '../../lib/clock.js';
import { safeInteger } from '../../lib/integers.js';
import type { Logger } from '../../lib/logger.js';
import { PeerStatsTable } from '../../stats/peer-stats.js';
import type { OutgoingSnapshot, PeerMessage, PeerReceiver, PeerTransport } from '../../node/ports.js';
import type { Certificates } from '../../tls/certificates.js';
import { createGrpcServer, type GrpcServer, type GrpcServerKind } from '../grpc/connections.js';
import { UNLIMITED } from '../call/partial-message.js';
import { MethodRegistry, methodPath } from '../call/registry.js';
import { decodeMessage, encodeMessage, passBytes } from '../framing/codec.js';
import { innerConnectionsMax } from '../listener/connection-limits.js';
import { IncomingMessages } from '../call/incoming-messages.js';
import type { MessageStream, StreamReader } from '../call/message-stream.js';
import {
  decodeFrame,
  hello,
  helloFrame,
  helloRefusal,
  laneOf,
  messagesFrom,
  type PeerIdentity,
  type PeerLane,
  REMOVED,
  removalOf,
} from './peer-frames.js';
import { Listeners } from '../listener/listeners.js';
import { serveAdmission, serveDescription } from './describe.js';
import { EXCHANGE_PATH, PEER_MESSAGE_BYTES_MAX, peerClient } from './peer-client.js';
import { PeerLink } from './peer-link.js';
import { serveState, type StateSource } from './state-fetch.js';

const SNAPSHOT_PATH = methodPath(PeerDefinition, PeerDefinition.methods.installSnapshot);
const LANES: readonly PeerLane[] = ['control', 'bulk'];
/** 1.6 Gbit/s at a round trip of 40 ms. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/** A snapshot that makes no progress for this long is given up. */
const SNAPSHOT_STALL_MS = 30_000;

/** The URLs of each other member, tried in turn. */
export type PeerUrls = ReadonlyMap<bigint, readonly string[]>;

export interface PeerTransportParts {
  readonly identity: PeerIdentity;
  readonly listen: readonly EndpointUrl[];
  /** For URLs that begin with https, of this member and of others. */
  readonly certificates?: Certificates | undefined;
  /** Those that this member dials at first. */
  readonly peers: PeerUrls;
  /** What a member that is about to join is told: a DescribeReply. */
  readonly describe?: () => Buffer;
  /** Makes a member of whoever asks. */
  readonly admit?: (applicant: { readonly name: string; readonly peerUrls: readonly string[] }) => Promise<void>;
  /** This member's state, for one that must not serve its own. Rejects unless this one leads. */
  readonly openState?: () => Promise<StateSource>;
  /** Another member has said that this one was removed. */
  readonly onRemoved?: () => void;
  /** The gRPC implementation for incoming calls and outgoing streams. Default: `builtin`. */
  readonly grpcServer?: GrpcServerKind | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Default: for nobody. */
  readonly measures?: PeerStatsTable;
}

export class GrpcPeerTransport implements PeerTransport {
  readonly #parts: PeerTransportParts;
  readonly #server: GrpcServer;
  readonly #links = new Map<bigint, Readonly<Record<PeerLane, PeerLink>>>();
  /** Where peers say that they are reached. */
  readonly #told = new Map<bigint, readonly string[]>();
  /** Of the members that speak to this one. */
  readonly #heard = new Map<MessageStream, bigint>();
  readonly #measures: PeerStatsTable;
  #peers: PeerUrls;
  #removed: ReadonlySet<bigint> = new Set();
  #listeners: Listeners | undefined;
  #listening: readonly EndpointUrl[] = [];
  #receiver: PeerReceiver | undefined;

  constructor(parts: PeerTransportParts) {
    this.#parts = parts;
    this.#peers = parts.peers;
    this.#measures = parts.measures ?? new PeerStatsTable(parts.clock);
    const { describe, admit, openState, clock, logger } = parts;
    const methods = new MethodRegistry();
    methods.streams.set(EXCHANGE_PATH, (stream) => this.#exchange(stream));
    methods.streams.set(SNAPSHOT_PATH, (stream) => this.#install(stream));
    if (describe !== undefined) serveDescription(methods, describe);
    if (admit !== undefined) serveAdmission(methods, admit);
    if (openState !== undefined) serveState(methods, { openState, refusalOf: (sent) => this.#refusalOf(sent), clock });
    // No read throttle: a leader's messages to this follower must not wait behind this member's clients.
    const limits = { receiveBytesMax: PEER_MESSAGE_BYTES_MAX, room: UNLIMITED, windowBytes: WINDOW_BYTES };
    this.#server = createGrpcServer(parts.grpcServer, { methods, clock, logger, ...limits });
  }

  /** In the order of `listen`, with the ports that were really taken. */
  get listening(): readonly EndpointUrl[] {
    return this.#listening;
  }

  /** Binds before anything is dialled. Rejects with ListenError when an address is taken. */
  async listen(): Promise<void> {
    const onConnection = (socket: Socket): void => this.#server.accept(socket);
    this.#listeners = new Listeners({ ...this.#parts, onConnection, connectionsMax: innerConnectionsMax() });
    this.#listening = await this.#listeners.listen(this.#parts.listen);
  }

  async start(receiver: PeerReceiver): Promise<void> {
    this.#receiver = receiver;
    this.update(this.#peers, this.#removed);
  }

  /** The members are others now, or are reached elsewhere. `removed`: those that are told so when they call. */
  update(peers: PeerUrls, removed: ReadonlySet<bigint>): void {
    this.#peers = peers;
    this.#removed = removed;
    for (const peer of removed) this.#unlink(peer);
    for (const peer of peers.keys()) this.#link(peer);
    for (const [stream, from] of this.#heard) if (removed.has(from)) this.#refuse(stream, removalOf(from));
  }

  #link(peer: bigint): void {
    const receiver = this.#receiver;
    const urls = (): readonly string[] => [
      ...new Set([...(this.#peers.get(peer) ?? []), ...(this.#told.get(peer) ?? [])]),
    ];
    if (receiver === undefined || this.#links.has(peer) || urls().length === 0) return;
    const { identity, certificates, grpcServer, clock, logger, onRemoved } = this.#parts;
    const measure = this.#measures.of(peer);
    const broken = (reason: string): void => {
      measure.sendFailures += 1;
      receiver.unreachable(peer);
      if (reason.includes(REMOVED)) onRemoved?.();
    };
    const parts = { identity, peer, urls, certificates, grpcServer, clock, logger, broken, measure };
    const link = (lane: PeerLane): PeerLink => new PeerLink({ ...parts, lane });
    const links = { control: link('control'), bulk: link('bulk') };
    this.#links.set(peer, links);
    for (const lane of LANES) links[lane].start();
  }

  #unlink(peer: bigint): void {
    const links = this.#links.get(peer);
    this.#links.delete(peer);
    this.#told.delete(peer);
    this.#measures.forget(peer);
    for (const lane of LANES) links?.[lane].stop();
  }

  send(to: bigint, message: PeerMessage): void {
    this.#links.get(to)?.[laneOf(message)].send(message);
  }

  levelOf(peer: bigint): number | undefined {
    return this.#links.get(peer)?.control.level;
  }

  /** Why there is no connection to the peer, where that is known. */
  problemOf(peer: bigint): string | undefined {
    return this.#links.get(peer)?.control.problem;
  }

  async sendSnapshot(to: bigint, snapshot: OutgoingSnapshot): Promise<number> {
    const url = this.#links.get(to)?.control.url;
    if (url === undefined) throw new Error(`no address of member ${to.toString(16)}`);
    const client = peerClient(url, this.#parts.certificates);
    const { snapshots } = this.#measures.of(to);
    try {
      const index = await this.#stream(client, to, snapshot);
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

  #stream(client: Client, to: bigint, snapshot: OutgoingSnapshot): Promise<number> {
    const { identity, clock } = this.#parts;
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
      const opening = { hello: hello(identity, to, 'snapshot'), term: BigInt(snapshot.term) };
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

  /** No faster than the receiver takes it. */
  async #pump(call: ClientWritableStream<Buffer>, snapshot: OutgoingSnapshot, progress: () => void): Promise<void> {
    const over = new AbortController();
    call.once('error', () => over.abort());
    while (!over.signal.aborted) {
      const data = await snapshot.nextChunk();
      if (data === undefined) return;
      const hasRoom = call.write(encodeMessage(SnapshotChunk, { chunk: { $case: 'data', value: data } }));
      // The call's callback reports a failure. Here it only ends the wait.
      if (!hasRoom) await once(call, 'drain', { signal: over.signal }).catch(() => undefined);
      progress();
    }
  }

  #exchange(stream: MessageStream): StreamReader {
    let from: bigint | undefined;
    return {
      message: (bytes) => {
        try {
          if (from === undefined) from = this.#greet(stream, decodeFrame(bytes).frame);
          else {
            this.#heardFrom(from, bytes.length);
            this.#deliver(from, messagesFrom(bytes));
          }
        } catch (error) {
          if (from !== undefined && this.#links.has(from)) this.#measures.of(from).receiveFailures += 1;
          this.#refuse(stream, String(error));
        }
      },
      halfClosed: () => stream.end(),
      // The hello is all that is ever said this way.
      drained: () => undefined,
      closed: () => this.#left(stream),
    };
  }

  /** Whoever is no member is known for as long as it speaks: anybody may call, under any id. */
  #left(stream: MessageStream): void {
    const from = this.#heard.get(stream);
    this.#heard.delete(stream);
    if (from === undefined || this.#peers.has(from) || [...this.#heard.values()].includes(from)) return;
    this.#unlink(from);
  }

  /** Answers the hello. Undefined when the caller is refused. */
  #greet(stream: MessageStream, frame: ReturnType<typeof decodeFrame>['frame']): bigint | undefined {
    const { identity } = this.#parts;
    const greeting = frame?.$case === 'hello' ? frame.value : undefined;
    const refusal = helloRefusal(greeting, identity, (id) => this.#removed.has(id));
    if (refusal !== undefined || greeting === undefined) {
      this.#refuse(stream, refusal ?? 'no hello');
      return undefined;
    }
    stream.write(helloFrame(identity, greeting.from, greeting.lane));
    this.#heard.set(stream, greeting.from);
    // Whoever was added or has moved since this member last heard of the others must get its answers.
    this.#told.set(greeting.from, greeting.peerUrls.flatMap(canonical));
    this.#link(greeting.from);
    const links = this.#links.get(greeting.from);
    for (const lane of LANES) links?.[lane].peerCalled();
    return greeting.from;
  }

  #heardFrom(from: bigint, bytes: number): void {
    if (!this.#links.has(from)) return;
    const measure = this.#measures.of(from);
    measure.heardAt = this.#parts.clock.now();
    measure.receivedBytes += bytes;
  }

  #deliver(from: bigint, messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      // Nobody speaks for another member.
      if (message.kind === 'raft' && message.message.from !== from) continue;
      this.#receiver?.receive(from, message);
    }
  }

  /** All data go only to those that have them anyway. */
  #refusalOf(greeting: Hello | undefined): string | undefined {
    const refusal = helloRefusal(greeting, this.#parts.identity, (id) => this.#removed.has(id));
    return refusal ?? (this.#peers.has(greeting?.from ?? 0n) ? undefined : 'the caller is no member');
  }

  #refuse(stream: MessageStream, reason: string): void {
    this.#parts.logger.error('peer refused', { peer: stream.credentials.address(), reason });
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
    const chunks = chunksOf(messages);
    const first = await chunks.next();
    const opening = first.done !== true && first.value.chunk?.$case === 'opening' ? first.value.chunk.value : undefined;
    const refusal = helloRefusal(opening?.hello, this.#parts.identity, (id) => this.#removed.has(id));
    if (opening?.hello === undefined || refusal !== undefined) throw new Error(refusal);
    const { from } = opening.hello;
    const snapshots = this.#links.has(from) ? this.#measures.of(from).snapshots : undefined;
    try {
      const snapshot = { from, term: safeInteger(opening.term), chunks: dataOf(chunks) };
      const index = await receiver.receiveSnapshot(snapshot);
      if (snapshots !== undefined) snapshots.received += 1;
      return index;
    } catch (error) {
      if (snapshots !== undefined) snapshots.receiveFailures += 1;
      throw error;
    }
  }
}

/** Of a URL that another member says of itself: it may make no sense here. */
function canonical(url: string): readonly string[] {
  try {
    return [parseEndpointUrl(url).url];
  } catch {
    return [];
  }
}

async function* chunksOf(messages: IncomingMessages): AsyncGenerator<SnapshotChunk, undefined> {
  for await (const bytes of messages) yield decodeMessage(SnapshotChunk, bytes);
  return undefined;
}

async function* dataOf(chunks: AsyncGenerator<SnapshotChunk, undefined>): AsyncGenerator<Buffer, undefined> {
  for await (const { chunk } of chunks) if (chunk?.$case === 'data') yield chunk.value;
  return undefined;
}
