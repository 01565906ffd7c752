/** Makes in-process calls on behalf of one REST request, and cancels them when that request ends. */
import type { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import type { LocalStatus, LocalStream, LocalStreamHandler } from '../../rpc/call/in-process.js';
import { type Caller, callerOf } from '../caller.js';
import type { Exchange } from '../reply.js';

export class CallFailed extends Error {
  override readonly name = 'CallFailed';

  constructor(readonly status: LocalStatus) {
    super(status.text);
  }

  /** True if the member definitely rejected the call and nothing changed. Otherwise the outcome is unknown. */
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
  readonly #cancels = new Set<() => void>();
  #isOver = false;

  constructor({ request, over: isOver }: Exchange, inProcess: Caller['inProcess']) {
    this.#caller = callerOf(request, inProcess);
    void isOver.then(() => {
      this.#isOver = true;
      for (const over of this.#cancels) over();
    });
  }

  /** Makes a unary call. Rejects with CallFailed. It also works after the HTTP request has ended, for cleanup. */
  unary<Request, Response>(
    service: Service,
    method: Method<Request, Response>,
    request: Request,
    timeoutMs?: number,
  ): Promise<Response> {
    const { inProcess, metadata, from } = this.#caller;
    const bytes = method.requestType.encode(request).finish();
    return new Promise((resolve, reject) => {
      const over = inProcess.unary(pathOf(service, method), bytes, { metadata, from, timeoutMs }, (status, answer) => {
        if (this.#isOver) over();
        if (answer === undefined) reject(new CallFailed(status));
        else resolve(method.responseType.decode(answer));
      });
      if (!this.#isOver) this.#cancels.add(over);
    });
  }

  /** Opens a stream that is canceled when the HTTP request ends. */
  stream(service: Service, method: { readonly name: string }, handler: LocalStreamHandler): LocalStream {
    const { inProcess, metadata, from } = this.#caller;
    const over = (): void => stream.cancel();
    const onEnd = (status: LocalStatus): void => {
      this.#cancels.delete(over);
      handler.onEnd(status);
    };
    const onMessage = (bytes: Uint8Array): void => handler.onMessage(bytes);
    const stream = inProcess.stream(pathOf(service, method), metadata, { onMessage, onEnd }, from);
    if (this.#isOver) over();
    else this.#cancels.add(over);
    return stream;
  }
}

function pathOf({ fullName }: Service, { name }: { readonly name: string }): string {
  return `/${fullName}/${name}`;
}
