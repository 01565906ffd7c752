/** The trace context of a call appears in the member's log, on every transport. */
import { AuthDefinition, AuthRoleAddRequest } from '../../../../proto/gen/etcd/auth.ts';
import { RangeRequest, KVDefinition } from '../../../../proto/gen/etcd/kv.ts';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { type LogFields, silentLogger } from '../../../../server/lib/logger.ts';
import { traceFields } from '../../../../server/lib/trace-context.ts';
import { CallStats } from '../../../../server/stats/call-stats.ts';
import { TestServer } from '../test-server.ts';
import { GrpcClient, putting, reading, request } from '../session-client.ts';

const TRACE = '0af7651916cd43dd8448eb211c80319c';
const SPAN = 'b7ad6b7169203331';
const traceparent = `00-${TRACE}-${SPAN}-01`;
const fields = { trace_id: TRACE, span_id: SPAN };

const stats = new CallStats();
const audited: (LogFields | undefined)[] = [];
const ended: string[] = [];
let fixture: TestServer;

beforeAll(async () => {
  const info = (message: string, logged?: LogFields): void => {
    if (message === 'audit') audited.push(logged);
  };
  stats.onSlow(0, ({ name, origin }) => ended.push(`${name} ${origin.traceparent?.()}`));
  fixture = await TestServer.open({ stats }, { ...silentLogger, info });
});
beforeEach(() => {
  audited.length = 0;
  ended.length = 0;
});
afterAll(() => fixture.close());

it.each([
  ['served directly', {}],
  ['served by grpc-js', { hasleader: 'false' }],
])('the audit log records the trace ID from a valid traceparent header: %s', async (_name, metadata) => {
  const { roleAdd } = AuthDefinition.methods;
  const add = (named: Readonly<Record<string, string>>): Promise<unknown> =>
    fixture
      .call(AuthDefinition, roleAdd, AuthRoleAddRequest.fromPartial({ name: 'r' }), { metadata: named })
      .catch(() => undefined);
  await add({ ...metadata, traceparent });
  await add({ ...metadata, traceparent: '{"level":"error"}' });
  await add(metadata);
  expect(audited).toHaveLength(3);
  expect(audited[0]).toMatchObject({ call: '/etcdserverpb.Auth/RoleAdd', ...fields });
  for (const other of audited.slice(1)) expect(Object.keys(other ?? {})).not.toContain('trace_id');
});

it('the hook that reports slow calls receives the traceparent of each unary call and SDK session request', async () => {
  const range = RangeRequest.fromPartial({ key: Buffer.from('k') });
  await fixture.call(KVDefinition, KVDefinition.methods.range, range, { metadata: { traceparent } });
  const client = new GrpcClient(fixture.client);
  client.open();
  await client.until(() => client.received.welcome !== undefined);
  // The sequence numbers are invalid, so the replies do not depend on the fake member.
  client.send([{ ...request(1, putting('k')), traceparent }]);
  client.send([{ ...request(2, reading('k'), 1), traceparent }, request(3, reading('k'), 1)]);
  await client.until(() => client.received.replies.length === 3);
  client.call.end();
  expect(ended).toEqual([
    `/etcdserverpb.KV/Range ${traceparent}`,
    `put ${traceparent}`,
    `read ${traceparent}`,
    'read undefined',
  ]);
});

it.each([undefined, '', 'x', `ff-${TRACE}-${SPAN}-01`, `00-${'0'.repeat(32)}-${SPAN}-01`, `${traceparent}0`])(
  'the traceparent header parser returns no trace ID for the invalid value %j',
  (text) => expect(traceFields(text)).toBeUndefined(),
);

it('the traceparent header parser accepts extra fields in a future version of the format', () => {
  expect(traceFields(`01-${TRACE}-${SPAN}-01-more`)).toEqual(fields);
});
