/** A streaming call with JSON messages. Each response is wrapped as `{"result": ...}`, as in etcd's gateway. */
import type { LocalStatus, LocalStream } from '../../rpc/call/in-process.js';
import type { Caller } from '../caller.js';
import { messageFromJson } from './json-request.js';
import { jsonOf } from './json-text.js';
import type { GatewayMethod } from './methods.js';

/** Receives the responses of a JsonStream. */
export interface StreamListener {
  /** Receives one response. Returning false pauses the responses until `JsonStream.resume`. */
  write(json: string): boolean;
  /** Called once, after the last response. */
  end(status: LocalStatus): void;
}

export class JsonStream {
  readonly #method: GatewayMethod;
  readonly #stream: LocalStream;

  constructor(method: GatewayMethod, { inProcess, metadata, from }: Caller, listener: StreamListener) {
    this.#method = method;
    this.#stream = inProcess.stream(
      method.path,
      metadata,
      {
        onMessage: (bytes) => {
          if (!listener.write(`{"result":${jsonOf(method.response, bytes)}}`)) this.#stream.pause();
        },
        onEnd: (status) => listener.end(status),
      },
      from,
    );
  }

  /** Sends one request. `taken` is called when the service has read it. Throws BadJson. */
  send(json: string, taken?: () => void): void {
    this.#stream.send(messageFromJson(this.#method.request, json), taken);
  }

  resume(): void {
    this.#stream.resume();
  }

  /** Half-closes the stream: no more requests follow. */
  end(): void {
    this.#stream.end();
  }

  cancel(): void {
    this.#stream.cancel();
  }
}
