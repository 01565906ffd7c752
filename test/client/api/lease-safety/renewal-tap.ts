/** Records the successful lease renewals that pass through a proxy, independently of the client and the member. */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import { monotonicMs } from '../../../harness/monotonic.ts';
import type { Tap } from '../../../harness/fault-proxy.ts';
import { GrpcMessages } from './grpc-messages.ts';

export interface AnsweredRenewal {
  readonly lease: bigint;
  /** The time just before the proxy forwarded the renewal, which is the earliest possible restart of the TTL. */
  readonly passedAt: number;
}

/** The length of the HTTP/2 connection preface. */
const PREFACE_BYTES = 24;
/** A LeaseKeepAliveRequest consists of this tag and the lease ID as a varint. */
const ID_TAG = 8;
const ID_BYTES_MAX = 10;

export class RenewalTap implements Tap {
  readonly #onAnswered: (renewal: AnsweredRenewal) => void;
  readonly #requests: GrpcMessages;
  readonly #answers: GrpcMessages;
  /** Each stream's renewals that have no response yet, in order. */
  readonly #waiting = new Map<number, AnsweredRenewal[]>();

  constructor(onAnswered: (renewal: AnsweredRenewal) => void) {
    this.#onAnswered = onAnswered;
    this.#requests = new GrpcMessages(PREFACE_BYTES, (stream, message) => this.#requested(stream, message));
    this.#answers = new GrpcMessages(0, (stream, message) => this.#answered(stream, message));
  }

  toMember(bytes: Buffer): void {
    this.#requests.push(bytes);
  }

  toClient(bytes: Buffer): void {
    this.#answers.push(bytes);
  }

  #requested(stream: number, message: Buffer): void {
    if (message[0] !== ID_TAG || message.length > 1 + ID_BYTES_MAX) return;
    const { ID: lease } = LeaseKeepAliveRequest.decode(message);
    const waiting = this.#waiting.get(stream) ?? [];
    this.#waiting.set(stream, [...waiting, { lease, passedAt: monotonicMs() }]);
  }

  #answered(stream: number, message: Buffer): void {
    const waiting = this.#waiting.get(stream);
    if (waiting === undefined) return;
    const { ID, TTL } = LeaseKeepAliveResponse.decode(message);
    const at = waiting.findIndex(({ lease }) => lease === ID);
    const [renewal] = at < 0 ? [] : waiting.splice(at, 1);
    if (renewal !== undefined && TTL > 0n) this.#onAnswered(renewal);
  }
}
