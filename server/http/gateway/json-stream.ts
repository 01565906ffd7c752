/** A call that streams, in JSON: each message is an object, told as `{"result": ...}`. */
import type { LocalStatus, LocalStream } from '../../rpc/call/in-process.js';
import type { Caller } from '../caller.js';
import { messageFromJson } from './json-request.js';
import { jsonOf } from './json-text.js';
import type { GatewayMethod } from './methods.js';

/** Who is told. */
export interface StreamListener {
  /** False: it wants no more until the stream is resumed. */
  tell(json: string): boolean;
  /** Once, and the last thing. */
  end(status: LocalStatus): void;
}

export class JsonStream {
  readonly #method: GatewayMethod;
  readonly #stream: LocalStream;

  constructor(method: GatewayMethod, { door, metadata, from }: Caller, listener: StreamListener) {
    this.#method = method;
    this.#stream = door.stream(
      method.path,
      metadata,
      {
        onMessage: (bytes) => {
          if (!listener.tell(`{"result":${jsonOf(method.response, bytes)}}`)) this.#stream.pause();
        },
        onEnd: (status) => listener.end(status),
      },
      from,
    );
  }

  /** Throws BadJson. `taken` is called when the member takes more. */
  send(json: string, taken?: () => void): void {
    this.#stream.send(messageFromJson(this.#method.request, json), taken);
  }

  resume(): void {
    this.#stream.resume();
  }

  /** No more is sent. */
  end(): void {
    this.#stream.end();
  }

  cancel(): void {
    this.#stream.cancel();
  }
}
