import { afterEach, describe, expect, it } from 'vitest';
import { callError, GrpcTransport, isQuorateError } from '../../../client/index.ts';
import type { CallStatus, Connection } from '../../../client/index.ts';
import { MaintenanceDefinition, SnapshotResponse } from '../../../proto/gen/etcd/maintenance.ts';
import { serveMember, type ServedMember } from '../../server/rpc/served-member.ts';

describe('GrpcTransport, used directly without the SDK client', () => {
  let member: ServedMember | undefined;
  let connection: Connection | undefined;

  afterEach(async () => {
    connection?.close();
    await member?.close();
  });

  it('receives a complete server-streaming response after half-closing the stream', async () => {
    member = await serveMember();
    connection = new GrpcTransport().connect(`127.0.0.1:${member.port}`);
    const pieces: Buffer[] = [];
    const { snapshot } = MaintenanceDefinition.methods;
    const method = `/${MaintenanceDefinition.fullName}/${snapshot.name}`;
    const status = await new Promise<CallStatus>((onEnd) => {
      const onMessage = (bytes: Uint8Array): void => void pieces.push(SnapshotResponse.decode(bytes).blob);
      const stream = connection?.stream(method, {}, { onMessage, onEnd });
      stream?.send(new Uint8Array(0));
      stream?.finish?.();
    });
    expect(status.name).toBe('OK');
    // A backup consists of whole pages and a 32-byte checksum.
    expect(Buffer.concat(pieces).length % 4_096).toBe(32);
  });
});

describe('callError (converts a failed gRPC call into an SDK error)', () => {
  const status = (name: CallStatus['name'], text: string, wasSent = true): CallStatus => ({ name, text, wasSent });

  it.each([
    [status('UNAVAILABLE', 'connection refused', false), 'UNAVAILABLE', 'notApplied'],
    [status('UNAVAILABLE', 'Connection dropped'), 'UNAVAILABLE', 'unknown'],
    [status('NOT_FOUND', 'etcdserver: member not found'), 'MEMBER_NOT_FOUND', 'notApplied'],
    [{ ...status('UNKNOWN', '?'), quorateCode: 'USER_NOT_FOUND' }, 'USER_NOT_FOUND', 'notApplied'],
  ])(
    'derives the error code, and whether the request may have been applied, from the status %j',
    (end, code, outcome) => {
      const error = callError(end, { member: 'a:1' });
      expect(isQuorateError(error)).toBe(true);
      expect(error).toMatchObject({ code, outcome, member: 'a:1' });
    },
  );
});
