/** The calls that one request makes of the services. They end with it: its client has all of its answer, or has gone. */
import type { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import type { LocalStatus, LocalStream, LocalStreamHandler } from '../../rpc/call/in-process.js';
import { type Caller, callerOf } from '../caller.js';
import type { Exchange } from '../reply.js';

export class CallFailed extends Error {
  override readonly name = 'CallFailed';

  constructor(readonly status: LocalStatus) {
    super(status.text);
  }

  /** The member says so, and nothing has changed. Else nobody knows. */
  get isRefusal(): boolean {
    const { quorateCode: code } = this.status;
    return code !== undefined && code !== 'OUTCOME_UNKNOWN';
  }
}

interface Service {
  readonly fullName: string;
}

interface Method<Request, Response> {
  readonly name: string;
  readonly requestType: { encode(message: Request): BinaryWriter };
  readonly responseType: { decode(input: BinaryReader | Uint8Array): Response };
}

export class Calls {
  readonly #caller: Caller;
  readonly #overs = new Set<() => void>();
  #isOver = false;

  constructor({ request, over: isOver }: Exchange, door: Caller['door']) {
    this.#caller = callerOf(request, door);
    void isOver.then(() => {
      this.#isOver = true;
      for (const over of this.#overs) over();
    });
  }

  /** Rejects with CallFailed. After the end of the request it still works, for what has to be put in order. */
  ask<Request, Response>(
    service: Service,
    method: Method<Request, Response>,
    request: Request,
    timeoutMs?: number,
  ): Promise<Response> {
    const { door, metadata, from } = this.#caller;
    const bytes = method.requestType.encode(request).finish();
    return new Promise((resolve, reject) => {
      const over = door.unary(pathOf(service, method), bytes, { metadata, from, timeoutMs }, (status, answer) => {
        if (this.#isOver) over();
        if (answer === undefined) reject(new CallFailed(status));
        else resolve(method.responseType.decode(answer));
      });
      if (!this.#isOver) this.#overs.add(over);
    });
  }

  /** It ends with the request, too. */
  stream(service: Service, method: { readonly name: string }, handler: LocalStreamHandler): LocalStream {
    const { door, metadata, from } = this.#caller;
    const over = (): void => stream.cancel();
    const onEnd = (status: LocalStatus): void => {
      this.#overs.delete(over);
      handler.onEnd(status);
    };
    const onMessage = (bytes: Uint8Array): void => handler.onMessage(bytes);
    const stream = door.stream(pathOf(service, method), metadata, { onMessage, onEnd }, from);
    if (this.#isOver) over();
    else this.#overs.add(over);
    return stream;
  }
}

function pathOf({ fullName }: Service, { name }: { readonly name: string }): string {
  return `/${fullName}/${name}`;
}
