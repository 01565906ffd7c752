/** Sends one user's session requests to one member, and opens a new session if the member ended the previous one. */
import { ServerFrame } from '../../../proto/gen/quorate/v1/session.ts';
import type { Connection, Stream } from '../../../client/transport/transport.ts';
import { openFrame, request, requestsFrame } from '../../server/rpc/session-client.ts';
import { type AuthResult, resultOf, resultOfFailure } from './auth-result.ts';
import type { SessionRequest } from './call-rules.ts';
import { type PendingCall, metadataOf, SESSION } from './member-call.ts';
import { isWrite } from './session-requests.ts';

interface Sent extends PendingCall {
  readonly body: SessionRequest;
  readonly sequence: number;
}

const nothing = (): void => undefined;

export class UserSession {
  readonly #connection: Connection;
  readonly #token: string | undefined;
  readonly #pending = new Map<bigint, Sent>();
  #stream: Stream | undefined;
  #number = 0;
  #sequence = 0;

  constructor(connection: Connection, token: string | undefined) {
    this.#connection = connection;
    this.#token = token;
  }

  send(body: SessionRequest): PendingCall {
    this.#stream ??= this.#open();
    if (isWrite(body)) this.#sequence += 1;
    const sent: Sent = { body, sequence: isWrite(body) ? this.#sequence : 0, result: undefined, cancel: nothing };
    this.#write(sent);
    return sent;
  }

  close(): void {
    this.#stream?.cancel();
  }

  #write(sent: Sent): void {
    this.#number += 1;
    const number = BigInt(this.#number);
    sent.cancel = () => this.#pending.delete(number);
    this.#pending.set(number, sent);
    this.#stream?.send(requestsFrame([request(this.#number, sent.body, sent.sequence)], BigInt(this.#settled)));
  }

  /** The sequence number up to which every write has been answered or abandoned. */
  get #settled(): number {
    const open = [...this.#pending.values()].flatMap(({ sequence }) => (sequence > 0 ? [sequence] : []));
    return Math.min(this.#sequence + 1, ...open) - 1;
  }

  #open(): Stream {
    this.#sequence = 0;
    const stream = this.#connection.stream(SESSION, metadataOf(this.#token), {
      onMessage: (message) => this.#onFrame(ServerFrame.decode(message)),
      onEnd: (status) => {
        if (this.#stream === stream) this.#end(resultOf(SESSION, status));
      },
    });
    stream.send(openFrame());
    return stream;
  }

  #onFrame({ frame }: ServerFrame): void {
    if (frame?.$case === 'goodbye') this.#end(resultOfFailure(frame.value.failure));
    if (frame?.$case !== 'replies') return;
    for (const { number, reply } of frame.value.replies) {
      const sent = this.#pending.get(number);
      this.#pending.delete(number);
      if (sent === undefined) continue;
      // An earlier write was denied and left a gap, which the `settled` of the retry closes.
      if (reply?.$case === 'failure' && reply.value.code === 'SEQUENCE_GAP') this.#write(sent);
      else sent.result = reply?.$case === 'failure' ? resultOfFailure(reply.value) : DONE;
    }
  }

  #end(result: AuthResult): void {
    this.#stream = undefined;
    for (const pending of this.#pending.values()) pending.result = result;
    this.#pending.clear();
  }
}

const DONE: AuthResult = { verdict: 'allowed', detail: 'done' };
