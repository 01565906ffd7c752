/** Reads from a running etcd. It calls only Authenticate, Range, MemberList and Snapshot, which change no key, lease or user. */
import type { ConnectionOptions } from 'node:tls';
import { Client, credentials, Metadata, type MethodDefinition } from '@grpc/grpc-js';
import { AuthService } from '../../proto/gen/etcd/auth.ts';
import { ClusterService } from '../../proto/gen/etcd/cluster.ts';
import { KVService, RangeRequest } from '../../proto/gen/etcd/kv.ts';
import { MaintenanceService, type SnapshotResponse } from '../../proto/gen/etcd/maintenance.ts';
import type { Login } from '../../common/connection-settings.ts';
import { addressOf, type EndpointUrl, isSecure } from '../lib/endpoint-url.ts';
import { safeInteger } from '../lib/integers.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { DialCredentials } from '../rpc/grpc-js/dial-credentials.ts';
import type { SourceMember } from '../storage/etcd-snapshot/saved-members.ts';
import { BackupError } from '../storage/storage-errors.ts';

const REQUEST_TIMEOUT_MS = 10_000;
/** A snapshot of any size may take any time, but fails if no chunk arrives for this long. */
const CHUNK_TIMEOUT_MS = 60_000;

export interface SourceSettings {
  readonly endpoints: readonly EndpointUrl[];
  readonly tls: Pick<ConnectionOptions, 'secureContext' | 'rejectUnauthorized'>;
  readonly login: Login | undefined;
}

export interface SourceStatus {
  readonly endpoint: EndpointUrl;
  readonly revision: number;
}

/**
 * Returns the cluster's revision from the first endpoint that serves a linearizable read. Such a member has applied all
 * acknowledged writes. Rejects with BackupError.
 */
export async function sourceStatus(settings: SourceSettings): Promise<SourceStatus> {
  const reasons: string[] = [];
  for (const endpoint of settings.endpoints) {
    const client = clientOf(endpoint, settings);
    try {
      const request = RangeRequest.create({ key: Buffer.from([0]), countOnly: true });
      const { header } = await call(client, KVService.range, request, await logIn(client, settings));
      if (header === undefined) throw new Error('the response has no header');
      return { endpoint, revision: safeInteger(header.revision) };
    } catch (error: unknown) {
      reasons.push(`${endpoint.url}: ${messageOf(error)}`);
    } finally {
      client.close();
    }
  }
  throw new BackupError('UNREADABLE', `no endpoint served a read: ${reasons.join('; ')}`);
}

/** Returns the member list, or undefined if the endpoint does not report it. A gRPC proxy lists itself, without peer URLs. */
export async function sourceMembers(
  endpoint: EndpointUrl,
  settings: SourceSettings,
): Promise<readonly SourceMember[] | undefined> {
  const client = clientOf(endpoint, settings);
  try {
    const metadata = await logIn(client, settings);
    const { members } = await call(client, ClusterService.memberList, { linearizable: true }, metadata);
    if (members.every(({ peerURLs }) => peerURLs.length === 0)) return undefined;
    return members.map(({ name, peerURLs }) => ({ name, peerUrls: peerURLs }));
  } catch {
    return undefined;
  } finally {
    client.close();
  }
}

/** Yields the chunks of a snapshot file from an up-to-date member. With authentication, that needs the role root. */
export async function* sourceSnapshot(settings: SourceSettings): AsyncGenerator<Buffer> {
  const client = clientOf((await sourceStatus(settings)).endpoint, settings);
  try {
    const { path, requestSerialize, responseDeserialize } = MaintenanceService.snapshot;
    const metadata = await logIn(client, settings);
    const stream = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, {}, metadata);
    const stalled = (): unknown => stream.destroy(new Error(`etcd sent nothing for ${CHUNK_TIMEOUT_MS} ms`));
    const timer = setTimeout(stalled, CHUNK_TIMEOUT_MS);
    try {
      const responses: AsyncIterable<SnapshotResponse> = stream;
      for await (const { blob } of responses) {
        timer.refresh();
        yield blob;
      }
    } finally {
      clearTimeout(timer);
      // Canceling an unfinished call emits an error.
      stream.on('error', () => undefined).cancel();
    }
  } finally {
    client.close();
  }
}

function clientOf(endpoint: EndpointUrl, { tls }: SourceSettings): Client {
  const dial = isSecure(endpoint) ? new DialCredentials(endpoint.host, tls) : credentials.createInsecure();
  const target = endpoint.path === undefined ? addressOf(endpoint) : `unix:${endpoint.path}`;
  return new Client(target, dial, { 'grpc.enable_http_proxy': 0, 'grpc.use_local_subchannel_pool': 1 });
}

async function logIn(client: Client, { login }: Pick<SourceSettings, 'login'>): Promise<Metadata> {
  const metadata = new Metadata();
  if (login === undefined) return metadata;
  const { user: name, password, fallback } = login;
  try {
    metadata.set('token', (await call(client, AuthService.authenticate, { name, password })).token);
  } catch (error: unknown) {
    const message = messageOf(error);
    if (fallback !== undefined && message.includes('authentication failed')) return logIn(client, { login: fallback });
    if (!message.includes('authentication is not enabled')) throw error;
  }
  return metadata;
}

function call<Request, Response>(
  client: Client,
  method: Pick<MethodDefinition<Request, Response>, 'path' | 'requestSerialize' | 'responseDeserialize'>,
  request: Request,
  metadata = new Metadata(),
): Promise<Response> {
  const { path, requestSerialize, responseDeserialize } = method;
  const options = { deadline: Date.now() + REQUEST_TIMEOUT_MS };
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      metadata,
      options,
      (error, response) => (response === undefined ? reject(error ?? new Error('no response')) : resolve(response)),
    );
  });
}
