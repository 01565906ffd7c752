/** Makes in-process calls on behalf of one REST request, and cancels them when that request ends. */
import { oneLine } from '../../../common/control-characters.ts';
import type { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import { overheadBytes } from '../../lib/decoded-bytes.ts';
import { type ErrorCode, QuorateError } from '../../lib/quorate-error.ts';
import type { RequestMemory } from '../../lib/request-memory.ts';
import type { Credentials } from '../../member/auth/auth-member.ts';
import { localCallInfo, type LocalStream, type LocalStreamHandler } from '../../rpc/call/in-process.ts';
import { type ApiDeps, type Caller, callerOf } from '../caller.ts';
import { type Exchange, isStillSending, openRequestMemory, reply, replyAndDiscardRequest } from '../reply.ts';
import { text } from '../routes.ts';
import { type Failure, statusCodes } from '../statuses.ts';

export class CallFailed extends Error {
  override readonly name = 'CallFailed';
  readonly status: Failure;

  constructor(status: Failure) {
    super(status.text);
    this.status = status;
  }

  /** True if the member definitely rejected the call and nothing changed. Otherwise the outcome is unknown. */
  get isRefusal(): boolean {
    const { quorateCode: code } = this.status;
    return code !== undefined && code !== 'OUTCOME_UNKNOWN';
  }
}

/** Returns whether an in-process call, or a direct call of the member, failed with one of `codes`. */
export function failedWith(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  if (error instanceof CallFailed) return codes.some((code) => code === error.status.quorateCode);
  return error instanceof QuorateError && codes.includes(error.code);
}

interface Service {
  readonly fullName: string;
}

interface Method<Request, Response> {
  readonly name: string;
  readonly requestType: { encode(message: Request): BinaryWriter };
  readonly responseType: { decode(input: BinaryReader | Uint8Array): Response };
}

/** Only the responses of reads need more heap, so refusing to decode one never hides an applied write. */
const UNCOUNTED_BYTES_MAX = 4_096;

export class Calls {
  /** Holds the heap for the largest response so far. */
  readonly #memory: RequestMemory;
  readonly #caller: Caller;
  readonly #cancels = new Set<() => void>();
  #isOver = false;

  constructor(exchange: Exchange, { inProcess, heap }: Pick<ApiDeps, 'inProcess' | 'heap'>) {
    const { request, over } = exchange;
    this.#memory = openRequestMemory(exchange, heap);
    this.#caller = callerOf(request, inProcess);
    void over.then(() => {
      this.#isOver = true;
      for (const cancel of this.#cancels) cancel();
    });
  }

  get credentials(): Credentials {
    return localCallInfo(this.#caller.metadata, this.#caller.from).credentials;
  }

  /** True once the response has been sent or the client has disconnected. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Makes a unary call. Rejects with CallFailed, or with QuorateError if the response does not fit into the heap. It also works after the HTTP request has ended, for cleanup. */
  async unary<Request, Response>(
    service: Service,
    method: Method<Request, Response>,
    request: Request,
    timeoutMs?: number,
    valueBytesMax?: number,
  ): Promise<Response> {
    const { inProcess, metadata, from } = this.#caller;
    const bytes = method.requestType.encode(request).finish();
    const response = await new Promise<Uint8Array>((resolve, reject) => {
      const cancel = inProcess.unary(
        methodPath(service, method),
        bytes,
        { metadata, from, timeoutMs, valueBytesMax },
        (status, answer) => {
          if (this.#isOver) cancel();
          if (answer === undefined) reject(new CallFailed(status));
          else resolve(answer);
        },
      );
      if (!this.#isOver) this.#cancels.add(cancel);
    });
    // Keys and values stay in the response's Buffer, outside the heap.
    const heapBytes = response.length > UNCOUNTED_BYTES_MAX ? overheadBytes(methodPath(service, method), response) : 0;
    if (heapBytes > UNCOUNTED_BYTES_MAX) this.#memory.reserveTotal(heapBytes);
    return method.responseType.decode(response);
  }

  /** Opens a stream that is canceled when the HTTP request ends. */
  stream(service: Service, method: { readonly name: string }, handler: LocalStreamHandler): LocalStream {
    const { inProcess, metadata, from } = this.#caller;
    const stream = inProcess.stream(methodPath(service, method), metadata, handler, from);
    if (this.#isOver) stream.cancel();
    else this.#cancels.add(() => stream.cancel());
    return stream;
  }
}

function methodPath({ fullName }: Service, { name }: { readonly name: string }): string {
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
  const send = isStillSending(exchange.request) ? replyAndDiscardRequest : reply;
  send(
    exchange,
    text(httpStatusOf(name, code), `${oneLine(message + more)}\n`),
    code === '' ? {} : { 'quorate-code': code },
  );
}

function httpStatusOf(name: Failure['name'], code: string): number {
  if (code === 'USER_EMPTY') return 401;
  // The write may have been applied. A 503 would imply that it was not, and proxies would retry it.
  return code === 'OUTCOME_UNKNOWN' ? 504 : statusCodes[name].http;
}
