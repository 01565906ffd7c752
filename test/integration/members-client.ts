/** Helpers that call etcd's Cluster and Maintenance APIs on a member. */
import { Client, credentials } from '@grpc/grpc-js';
import { ClusterDefinition } from '../../proto/gen/etcd/cluster.ts';
import { MaintenanceDefinition } from '../../proto/gen/etcd/maintenance.ts';
import { expect } from 'vitest';
import type { RunningServer } from '../../server/host/running-server.ts';
import type { UnaryMethod } from '../../server/rpc/call/unary-calls.ts';
import { settleTimeoutMs, until } from '../harness/cluster.ts';
import { callOn } from '../server/rpc/call-on.ts';

export const { memberList, memberAdd, memberRemove, memberPromote, memberUpdate } = ClusterDefinition.methods;

const MEMBER_UNREACHABLE = /unhealthy cluster|is not connected/;

type Target = Pick<RunningServer, 'clientUrls'>;

export async function callMember<Request, Response>(
  server: Target,
  method: UnaryMethod<Request, Response>,
  request: Request,
): Promise<Response> {
  const service = ['Status', 'MoveLeader', 'HashKV'].includes(method.name) ? MaintenanceDefinition : ClusterDefinition;
  const client = new Client(server.clientUrls[0]?.replace('http://', '') ?? '', credentials.createInsecure());
  try {
    return await callOn(client, service, method, request);
  } finally {
    client.close();
  }
}

/** Sends a membership change, with retries while the leader rejects it as unsafe, which happens on a busy machine. */
export function changeMembership<Request, Response>(
  server: Target,
  method: UnaryMethod<Request, Response>,
  request: Request,
): Promise<Response> {
  return until('the leader to reach all members', settleTimeoutMs, async () => {
    try {
      return await callMember(server, method, request);
    } catch (error: unknown) {
      if (MEMBER_UNREACHABLE.test(String(error))) return undefined;
      throw error;
    }
  });
}

export async function idOf(server: Target, peerUrl: string): Promise<bigint> {
  const { members } = await callMember(server, memberList, { linearizable: true });
  return members.find(({ peerURLs }) => peerURLs.includes(peerUrl))?.ID ?? 0n;
}

/** Waits until `server` is a voter and has applied as many entries as `leader`. */
export async function untilVoting(server: RunningServer, leader: RunningServer): Promise<void> {
  const { status } = MaintenanceDefinition.methods;
  await expect
    .poll(async () => {
      const [own, first] = await Promise.all([callMember(server, status, {}), callMember(leader, status, {})]);
      return own.raftAppliedIndex === first.raftAppliedIndex && own.leader !== 0n && !own.isLearner;
    })
    .toBe(true);
}
