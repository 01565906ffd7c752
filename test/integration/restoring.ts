/** Helpers that take a backup over gRPC and run `quorate restore`. */
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { SnapshotResponse } from '../../proto/gen/etcd/maintenance.ts';
import { systemClock } from '../../server/lib/clock.ts';
import { restore } from '../../server/restore.ts';
import type { RunningServer } from '../../server/host/running-server.ts';

export async function backUp(server: Pick<RunningServer, 'clientUrls'>): Promise<Buffer> {
  const client = new Client(new URL(server.clientUrls[0] ?? '').host, credentials.createInsecure());
  const passBytes = (bytes: Buffer): Buffer => bytes;
  const path = '/etcdserverpb.Maintenance/Snapshot';
  const call = client.makeServerStreamRequest(path, passBytes, passBytes, Buffer.alloc(0), new Metadata());
  const blobs: Uint8Array[] = [];
  for await (const message of call) blobs.push(SnapshotResponse.decode(message).blob);
  client.close();
  return Buffer.concat(blobs);
}

export interface RestoreResult {
  readonly reason: string;
  readonly out: string;
  readonly error: string;
}

export function runRestore(...args: readonly string[]): Promise<RestoreResult> {
  return runCommand(restore, args);
}

export async function runCommand(
  command: typeof restore,
  args: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<RestoreResult> {
  let [out, error] = ['', ''];
  const reason = await command({
    args,
    environment,
    clock: systemClock,
    printOut: (text) => void (out += text),
    printError: (text) => void (error += text),
  });
  return { reason, out, error };
}
