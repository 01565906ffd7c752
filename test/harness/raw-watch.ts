/** A single watcher on its own gRPC connection, which bypasses the SDK and passes on each response as it arrives. */
import { once } from 'node:events';
import { Client, credentials } from '@grpc/grpc-js';
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../../proto/gen/etcd/watch.ts';

const passBytes = (bytes: Buffer): Buffer => bytes;

export interface RawWatch {
  end(): void;
}

/** Creates a watcher and resolves once the member has confirmed it, so that no later event is missed. */
export async function startRawWatch(
  endpoint: string,
  request: Parameters<typeof WatchCreateRequest.fromPartial>[0],
  onAnswer: (answer: WatchResponse) => void,
): Promise<RawWatch> {
  const client = new Client(endpoint, credentials.createInsecure(), { 'grpc.max_receive_message_length': -1 });
  const call = client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', passBytes, passBytes);
  call.on('error', () => undefined);
  const value = WatchCreateRequest.fromPartial(request);
  call.write(Buffer.from(WatchRequest.encode({ requestUnion: { $case: 'createRequest', value } }).finish()));
  await once(call, 'data');
  call.on('data', (bytes: Buffer) => onAnswer(WatchResponse.decode(bytes)));
  return {
    end() {
      call.cancel();
      client.close();
    },
  };
}

/** Returns the range end that selects all keys with `prefix`. */
export function prefixEnd(prefix: string): Buffer {
  const end = Buffer.from(prefix);
  end[end.length - 1] = (end.at(-1) ?? 0) + 1;
  return end;
}
