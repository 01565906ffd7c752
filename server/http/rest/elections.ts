/** The REST endpoint GET /elections/NAME: the leader of `client.election(NAME)`, for programs without the SDK. */
import { CoordinationDefinition, GrantDescribeRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { type Exchange, reply } from '../reply.ts';
import { JSON_TYPE, text } from '../routes.ts';
import type { Calls } from './calls.ts';
import { textOrBase64Field } from './key-json.ts';
import { BadRequest, type Target } from './target.ts';

/** Responds with the leader's value and fencing token, or with 404. The read is linearizable. */
export async function showLeader(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly('namespace');
  if (target.name.length === 0) throw new BadRequest('name an election: /elections/NAME');
  const request = GrantDescribeRequest.create({ name: target.storedName('election') });
  const { queues } = await calls.unary(CoordinationDefinition, CoordinationDefinition.methods.describe, request);
  // A former leader stays listed during its lock-delay.
  const leader = queues[0]?.granted.find(({ isBar }) => !isBar);
  if (leader === undefined) {
    reply(exchange, text(404, 'the election has no leader\n'));
    return;
  }
  const { value, token } = leader;
  const fields = { name: target.name.toString(), ...textOrBase64Field('value', value), token: Number(token) };
  reply(exchange, { status: 200, type: JSON_TYPE, body: `${JSON.stringify(fields)}\n` });
}
