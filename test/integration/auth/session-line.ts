/** Sends one user's session requests to one member, and opens a new session if the member ended the previous one. */
import { ServerFrame } from '@quorate/proto/quorate/v1/session.js';
import type { Connection, Stream } from '../../../client/transport/transport.js';
import { openFrame, request, requestsFrame } from '../../server/rpc/session-client.js';
import { type Answer, answerOf, answerOfFailure } from './answer.js';
import type { Asked } from './call-rules.js';
import { type PendingCall, metadataOf, SESSION } from './member-line.js';
import { isWrite } from './session-requests.js';

interface Sent extends PendingCall {
  readonly asked: Asked;
  readonly sequence: number;
}

const nothing = (): void => undefined;

export class SessionLine {
  readonly #connection: Connection;
  readonly #token: string | undefined;
  readonly #asked = new Map<bigint, Sent>();
  #stream: Stream | undefined;
  #number = 0;
  #sequence = 0;

  constructor(connection: Connection, token: string | undefined) {
    this.#connection = connection;
    this.#token = token;
  }

  ask(asked: Asked): PendingCall {
    this.#stream ??= this.#open();
    if (isWrite(asked)) this.#sequence += 1;
    const sent: Sent = { asked, sequence: isWrite(asked) ? this.#sequence : 0, answer: undefined, cancel: nothing };
    this.#send(sent);
    return sent;
  }

  close(): void {
    this.#stream?.cancel();
  }

  #send(sent: Sent): void {
    this.#number += 1;
    const number = BigInt(this.#number);
    sent.cancel = () => this.#asked.delete(number);
    this.#asked.set(number, sent);
    this.#stream?.send(requestsFrame([request(this.#number, sent.asked, sent.sequence)], BigInt(this.#settled)));
  }

  /** The sequence number up to which every write has been answered or abandoned. */
  get #settled(): number {
    const open = [...this.#asked.values()].flatMap(({ sequence }) => (sequence > 0 ? [sequence] : []));
    return Math.min(this.#sequence + 1, ...open) - 1;
  }

  #open(): Stream {
    this.#sequence = 0;
    const stream = this.#connection.stream(SESSION, metadataOf(this.#token), {
      onMessage: (message) => this.#onFrame(ServerFrame.decode(message)),
      onEnd: (status) => {
        if (this.#stream === stream) this.#end(answerOf(SESSION, status));
      },
    });
    stream.send(openFrame());
    return stream;
  }

  #onFrame({ frame }: ServerFrame): void {
    if (frame?.$case === 'goodbye') this.#end(answerOfFailure(frame.value.failure));
    if (frame?.$case !== 'replies') return;
    for (const { number, reply } of frame.value.replies) {
      const sent = this.#asked.get(number);
      this.#asked.delete(number);
      if (sent === undefined) continue;
      // An earlier write was denied and consumes its sequence number only a little later, so retry.
      if (reply?.$case === 'failure' && reply.value.code === 'SEQUENCE_GAP') this.#send(sent);
      else sent.answer = reply?.$case === 'failure' ? answerOfFailure(reply.value) : DONE;
    }
  }

  #end(answer: Answer): void {
    this.#stream = undefined;
    for (const pending of this.#asked.values()) pending.answer = answer;
    this.#asked.clear();
  }
}

const DONE: Answer = { verdict: 'allowed', said: 'done' };
