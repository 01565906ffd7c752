/** Makes in-process calls on behalf of one REST request, and cancels them when that request ends. */
import type { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import type { InProcessTransport, LocalStream, LocalStreamHandler } from '../../rpc/call/in-process.js';
import { type Caller, callerOf } from '../caller.js';
import { type Exchange, reply } from '../reply.js';
import { text } from '../routes.js';
import { type Failure, statusCodes } from '../statuses.js';

export class CallFailed extends Error {
  override readonly name = 'CallFailed';

  constructor(readonly status: Failure) {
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

  constructor({ request, over }: Exchange, inProcess: InProcessTransport) {
    this.#caller = callerOf(request, inProcess);
    void over.then(() => {
      this.#isOver = true;
      for (const cancel of this.#cancels) cancel();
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
      const cancel = inProcess.unary(
        pathOf(service, method),
        bytes,
        { metadata, from, timeoutMs },
        (status, answer) => {
          if (this.#isOver) cancel();
          if (answer === undefined) reject(new CallFailed(status));
          else resolve(method.responseType.decode(answer));
        },
      );
      if (!this.#isOver) this.#cancels.add(cancel);
    });
  }

  /** Opens a stream that is canceled when the HTTP request ends. */
  stream(service: Service, method: { readonly name: string }, handler: LocalStreamHandler): LocalStream {
    const { inProcess, metadata, from } = this.#caller;
    const stream = inProcess.stream(pathOf(service, method), metadata, handler, from);
    if (this.#isOver) stream.cancel();
    else this.#cancels.add(() => stream.cancel());
    return stream;
  }
}

function pathOf({ fullName }: Service, { name }: { readonly name: string }): string {
  return `/${fullName}/${name}`;
}

/** Advice that is appended to etcd's error text, by error code. */
const hints: Readonly<Record<string, string>> = {
  USER_EMPTY: ': log in at /v3/auth/authenticate, and send the token as Authorization',
};

export function replyWithFailure(exchange: Exchange, status: Failure): void {
  const { name, text: message, quorateCode: code = '', quorateDetail: detail = '' } = status;
  // Our own error texts already end with the detail. Those of etcd do not.
  const more = hints[code] ?? (message.endsWith(detail) ? '' : `: ${detail}`);
  reply(exchange, text(httpStatusOf(name, code), `${message}${more}\n`), code === '' ? {} : { 'quorate-code': code });
}

function httpStatusOf(name: Failure['name'], code: string): number {
  if (code === 'USER_EMPTY') return 401;
  // The write may have been applied. A 503 would imply that it was not, and proxies would retry it.
  return code === 'OUTCOME_UNKNOWN' ? 504 : statusCodes[name].http;
}
