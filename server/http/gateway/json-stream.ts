/** A streaming call whose responses are converted to JSON, each wrapped as `{"result": ...}`, as in etcd's gateway. */
import type { LocalStatus, LocalStream } from '../../rpc/call/in-process.js';
import type { Caller } from '../caller.js';
import { jsonOf } from './json-text.js';
import type { GatewayMethod } from './methods.js';

export interface StreamListener {
  /** Receives one response. Returning false pauses the responses until `LocalStream.resume`. */
  write(json: string): boolean;
  /** Called once, after the last response. */
  end(status: LocalStatus): void;
}

export function openJsonStream(method: GatewayMethod, caller: Caller, listener: StreamListener): LocalStream {
  const onMessage = (bytes: Uint8Array): void => {
    if (!listener.write(`{"result":${jsonOf(method.response, bytes)}}`)) stream.pause();
  };
  const handler = { onMessage, onEnd: (status: LocalStatus) => listener.end(status) };
  const stream = caller.inProcess.stream(method.path, caller.metadata, handler, caller.from);
  return stream;
}
