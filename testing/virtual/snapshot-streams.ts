/**
 * Transfers snapshots between members, chunk by chunk. A transfer fails at both ends when a process dies, a link is cut
 * or it stalls. The receiver's response may be lost even though all chunks arrived.
 */
import type { OutgoingSnapshot, PeerReceiver } from '../../server/node/ports.ts';
import type { NodeId } from '../../server/raft/types.ts';
import type { SimProcess } from './process.ts';
import type { VirtualTime } from './time.ts';

/** A transfer that makes no progress for this long fails, as in the real transport. */
const STALL_MS = 30_000;

/** One process of a member, from its start to its exit or crash. */
export interface PeerProcess {
  readonly host: { readonly id: NodeId };
  readonly process: SimProcess;
  /** Receives peer messages. Defined from the start of the node until its stop. */
  readonly receiver: PeerReceiver | undefined;
}

export interface StreamDeps {
  readonly time: VirtualTime;
  incarnationOf(id: NodeId): PeerProcess | undefined;
  isCut(from: NodeId, to: NodeId): boolean;
  latencyMs(from: NodeId, to: NodeId): number;
  /** Called before a chunk arrives. The transfer may be cut here, and the receiver may crash. */
  chunkDue?(from: PeerProcess, to: PeerProcess): 'arrives' | 'cut';
  installed?(from: NodeId, to: NodeId, index: number): void;
  /** Called after a successful transfer. Calling `replay` later delivers the same snapshot again. */
  completed?(replay: () => void): void;
}

interface Stream {
  readonly from: PeerProcess;
  readonly to: PeerProcess;
  readonly inbox: ChunkInbox;
  /** Rejects in the sender's process when the transfer fails. */
  readonly broken: PromiseWithResolvers<never>;
}

export class SnapshotStreams {
  readonly #deps: StreamDeps;
  readonly #streams = new Set<Stream>();

  constructor(deps: StreamDeps) {
    this.#deps = deps;
  }

  /**
   * Sends a snapshot. Must be called in the sender's process, and resolves there with the index that the receiver
   * reports.
   */
  async send(from: PeerProcess, toId: NodeId, snapshot: OutgoingSnapshot): Promise<number> {
    const to = this.#deps.incarnationOf(toId);
    if (to?.receiver === undefined || this.#isCut(from, to)) throw new Error('unreachable');
    const stream: Stream = { from, to, inbox: new ChunkInbox(), broken: Promise.withResolvers<never>() };
    stream.broken.promise.catch(() => undefined);
    this.#streams.add(stream);
    let stall = this.#armStall(stream);
    try {
      const answer = Promise.withResolvers<number>();
      const copy = new ChunkInbox();
      let isFirst = true;
      for (;;) {
        const chunk = await Promise.race([snapshot.nextChunk(), stream.broken.promise]);
        await Promise.race([
          this.#carry(stream, chunk, isFirst ? answer : undefined, snapshot.term),
          stream.broken.promise,
        ]);
        isFirst = false;
        stall.cancel();
        stall = this.#armStall(stream);
        if (chunk === undefined) break;
        copy.push(Buffer.from(chunk));
      }
      const index = await Promise.race([answer.promise, stream.broken.promise]);
      copy.end();
      this.#deps.completed?.(() => this.#replay(stream, snapshot.term, copy));
      return index;
    } finally {
      stall.cancel();
      this.#streams.delete(stream);
    }
  }

  /** Fails all transfers from or to a process that has ended. */
  processEnded(incarnation: PeerProcess): void {
    for (const stream of this.#streams)
      if (stream.from === incarnation || stream.to === incarnation) this.#break(stream);
  }

  linkCut(from: NodeId, to: NodeId): void {
    for (const stream of this.#streams) {
      const ends = [stream.from.host.id, stream.to.host.id];
      if (ends.includes(from) && ends.includes(to)) this.#break(stream);
    }
  }

  /**
   * Sends one chunk, or the end of the stream if `chunk` is undefined. Resolves in the sender's process after it
   * arrives.
   */
  #carry(
    stream: Stream,
    chunk: Buffer | undefined,
    answer: PromiseWithResolvers<number> | undefined,
    term: number,
  ): Promise<void> {
    const { from, to, inbox } = stream;
    const arrived = Promise.withResolvers<void>();
    this.#later(stream, () => {
      if (this.#deps.chunkDue?.(from, to) === 'cut') {
        this.#break(stream);
        return;
      }
      to.process.run(() => {
        if (answer !== undefined) this.#open(stream, term, answer);
        if (chunk === undefined) inbox.end();
        else inbox.push(Buffer.from(chunk));
      });
      this.#later(stream, () => from.process.run(arrived.resolve));
    });
    return arrived.promise;
  }

  #open({ from, to, inbox }: Stream, term: number, answer: PromiseWithResolvers<number>): void {
    const { receiver } = to;
    if (receiver === undefined) return;
    const { id } = from.host;
    const reply = (settle: () => void): void => {
      if (to.process.isEnded) return;
      this.#deps.time.after(this.#deps.latencyMs(to.host.id, id), () => from.process.run(settle));
    };
    receiver.receiveSnapshot({ from: id, term, chunks: inbox }).then(
      (index) => {
        this.#deps.installed?.(id, to.host.id, index);
        reply(() => answer.resolve(index));
      },
      (error: unknown) => reply(() => answer.reject(error instanceof Error ? error : new Error(String(error)))),
    );
    answer.promise.catch(() => undefined);
  }

  /** Delivers a snapshot again, all at once. The sender receives no response. */
  #replay({ from, to }: Stream, term: number, chunks: ChunkInbox): void {
    if (this.#isCut(from, to)) return;
    to.process.run(() => {
      to.receiver?.receiveSnapshot({ from: from.host.id, term, chunks }).catch(() => undefined);
    });
  }

  #later(stream: Stream, work: () => void): void {
    const { from, to } = stream;
    this.#deps.time.after(this.#deps.latencyMs(from.host.id, to.host.id), () => {
      if (!this.#streams.has(stream)) return;
      if (this.#isCut(from, to)) this.#break(stream);
      else work();
    });
  }

  /** Fails the transfer and notifies both ends, each in its own process. */
  #break(stream: Stream): void {
    const { from, to, inbox, broken } = stream;
    this.#streams.delete(stream);
    from.process.run(() => broken.reject(new Error('the connection broke')));
    to.process.run(() => inbox.fail(new Error('the connection broke')));
  }

  #armStall(stream: Stream): { cancel(): void } {
    return stream.from.process.setTimer(() => this.#break(stream), STALL_MS);
  }

  #isCut(a: PeerProcess, b: PeerProcess): boolean {
    return this.#deps.isCut(a.host.id, b.host.id) || this.#deps.isCut(b.host.id, a.host.id);
  }
}

/** Queue of chunks that have arrived and that the receiver has not read yet. */
class ChunkInbox implements AsyncIterable<Buffer> {
  readonly #chunks: Buffer[] = [];
  #end: 'open' | 'ended' | Error = 'open';
  #wake: (() => void) | undefined;

  push(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#wake?.();
  }

  end(): void {
    if (this.#end === 'open') this.#end = 'ended';
    this.#wake?.();
  }

  fail(error: Error): void {
    if (this.#end === 'open') this.#end = error;
    this.#wake?.();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, undefined> {
    for (;;) {
      const chunk = this.#chunks.shift();
      if (chunk !== undefined) {
        yield chunk;
        continue;
      }
      if (this.#end === 'ended') return undefined;
      if (this.#end !== 'open') throw this.#end;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
