/**
 * Compares our .proto files with etcd's v3 wire contract. testdata/etcd-v3-contract.txt lists every RPC, field and enum
 * value of etcd's main branch at c34dc7ee (2026-08-20), one per line. It was generated from etcd's files.
 */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../..');

interface FileDescriptor {
  readonly name: string;
  readonly package: string;
  readonly messageType?: readonly MessageDescriptor[];
  readonly enumType?: readonly EnumDescriptor[];
  readonly service?: readonly ServiceDescriptor[];
}

interface MessageDescriptor {
  readonly name: string;
  readonly field?: readonly FieldDescriptor[];
  readonly oneofDecl?: readonly { readonly name: string }[];
  readonly nestedType?: readonly MessageDescriptor[];
  readonly enumType?: readonly EnumDescriptor[];
}

interface FieldDescriptor {
  readonly name: string;
  readonly number: number;
  readonly label: string;
  readonly type: string;
  readonly typeName?: string;
  readonly oneofIndex?: number;
}

interface EnumDescriptor {
  readonly name: string;
  readonly value: readonly { readonly name: string; readonly number?: number }[];
}

interface ServiceDescriptor {
  readonly name: string;
  readonly method: readonly MethodDescriptor[];
}

interface MethodDescriptor {
  readonly name: string;
  readonly inputType: string;
  readonly outputType: string;
  readonly clientStreaming?: boolean;
  readonly serverStreaming?: boolean;
}

/**
 * Quorate's extensions to etcd's messages, and their types. Field numbers start at 1000, and etcd clients skip them.
 */
const extensions = [
  'message etcdserverpb.AuthUserChangePasswordResponse 1000 no_password bool in _no_password',
  'message etcdserverpb.WatchResponse 1000 cancel_detail string in _cancel_detail',
  'message etcdserverpb.LeaseRevokeRequest 1000 forced bool in _forced',
  'message etcdserverpb.LeaseRevokeRequest 1001 lost bool in _lost',
  'message etcdserverpb.LeaseRevokeRequest 1002 blocked bool in _blocked',
  'message etcdserverpb.LeaseRevokeRequest 1003 canceled bool in _canceled',
  'message etcdserverpb.LeaseGrantRequest 1000 outage_grace_ms uint32 in _outage_grace_ms',
  'message etcdserverpb.LeaseGrantResponse 1000 outage_grace_ms uint32 in _outage_grace_ms',
  'message etcdserverpb.LeaseKeepAliveRequest 1000 binding etcdserverpb.LeaseBinding in _binding',
  'message etcdserverpb.LeaseKeepAliveResponse 1000 binding_epoch string in _binding_epoch',
  'message etcdserverpb.LeaseBinding 1 grace_ms uint32',
  'message etcdserverpb.LeaseBinding 2 sequence uint64',
  'message etcdserverpb.LeaseBinding 3 epoch string',
  'message mvccpb.Event 1000 delete_cause mvccpb.Event.DeleteCause',
  'enum mvccpb.Event.DeleteCause 0 DELETE_CAUSE_UNSPECIFIED',
  'enum mvccpb.Event.DeleteCause 1 DELETE_CAUSE_DELETE',
  'enum mvccpb.Event.DeleteCause 2 DELETE_CAUSE_TXN',
  'enum mvccpb.Event.DeleteCause 3 DELETE_CAUSE_LEASE_EXPIRED',
  'enum mvccpb.Event.DeleteCause 4 DELETE_CAUSE_LEASE_REVOKED',
  'enum etcdserverpb.Compare.CompareTarget 1000 GRANT',
  'message etcdserverpb.Compare 1000 grant_token int64 in target_union',
  'message etcdserverpb.RequestOp 1000 request_fence etcdserverpb.FenceRequest in request',
  'message etcdserverpb.StatusResponse 1000 warnings repeated string',
  'message etcdserverpb.FenceRequest 1 key bytes',
  'message etcdserverpb.FenceRequest 2 token int64',
  'enum etcdserverpb.Compare.CompareTarget 1001 COUNT',
  'message etcdserverpb.Compare 1001 count int64 in target_union',
  'message etcdserverpb.Compare 1002 recovery_revision bool in target_union',
  'message etcdserverpb.RequestOp 1001 request_add etcdserverpb.AddRequest in request',
  'message etcdserverpb.RequestOp 1002 request_append etcdserverpb.AppendRequest in request',
  'message etcdserverpb.RequestOp 1003 request_enqueue etcdserverpb.EnqueueRequest in request',
  'message etcdserverpb.RequestOp 1004 request_claim etcdserverpb.ClaimRequest in request',
  'message etcdserverpb.ResponseOp 1001 response_add etcdserverpb.AddResponse in response',
  'message etcdserverpb.ResponseOp 1002 response_append etcdserverpb.AppendResponse in response',
  'message etcdserverpb.AddRequest 1 key bytes',
  'message etcdserverpb.AddRequest 2 delta sint64',
  'message etcdserverpb.AddRequest 3 min sint64 in _min',
  'message etcdserverpb.AddRequest 4 max sint64 in _max',
  'message etcdserverpb.AddRequest 5 lease int64',
  'message etcdserverpb.AddRequest 6 report_bounds bool',
  'message etcdserverpb.AddResponse 1 header etcdserverpb.ResponseHeader',
  'message etcdserverpb.AddResponse 2 value sint64',
  'message etcdserverpb.AddResponse 3 applied bool',
  'message etcdserverpb.AppendRequest 1 prefix bytes',
  'message etcdserverpb.AppendRequest 2 value bytes',
  'message etcdserverpb.AppendRequest 3 lease int64',
  'message etcdserverpb.AppendResponse 1 header etcdserverpb.ResponseHeader',
  'message etcdserverpb.AppendResponse 2 key bytes',
  'message etcdserverpb.EnqueueRequest 1 prefix bytes',
  'message etcdserverpb.EnqueueRequest 2 value bytes',
  'message etcdserverpb.EnqueueRequest 3 place bytes',
  'message etcdserverpb.EnqueueRequest 4 id bytes',
  'message etcdserverpb.EnqueueRequest 5 max_depth uint32',
  'message etcdserverpb.ClaimRequest 1 prefix bytes',
  'message etcdserverpb.ClaimRequest 2 consumer bytes',
  'message etcdserverpb.ClaimRequest 3 slot uint32',
  'message etcdserverpb.ClaimRequest 4 lease int64',
  'message etcdserverpb.ClaimRequest 5 token int64',
  'message etcdserverpb.ClaimRequest 6 done bool',
  'message etcdserverpb.ClaimRequest 7 id bytes',
  'message etcdserverpb.RequestOp 1005 request_release etcdserverpb.ReleaseRequest in request',
  'message etcdserverpb.RequestOp 1006 request_rerun etcdserverpb.EnqueueRequest in request',
  'message etcdserverpb.RequestOp 1007 request_group_enqueue etcdserverpb.GroupEnqueueRequest in request',
  'message etcdserverpb.RequestOp 1008 request_dispatch etcdserverpb.DispatchRequest in request',
  'message etcdserverpb.GroupEnqueueRequest 1 prefix bytes',
  'message etcdserverpb.GroupEnqueueRequest 2 value bytes',
  'message etcdserverpb.GroupEnqueueRequest 3 place bytes',
  'message etcdserverpb.GroupEnqueueRequest 4 id bytes',
  'message etcdserverpb.GroupEnqueueRequest 5 max_depth uint32',
  'message etcdserverpb.GroupEnqueueRequest 6 rerun bool',
  'message etcdserverpb.GroupEnqueueRequest 7 max_group_depth uint32',
  'message etcdserverpb.GroupEnqueueRequest 8 leaves_group bool',
  'message etcdserverpb.DispatchRequest 1 prefix bytes',
  'message etcdserverpb.DispatchRequest 2 limit uint32 in _limit',
  'message etcdserverpb.DispatchRequest 3 group bytes',
  'message etcdserverpb.ReleaseRequest 1 name bytes',
  'message etcdserverpb.ReleaseRequest 2 attempt string',
];

/** Removes the leading dot from a descriptor's type name. */
const bare = (typeName: string): string => typeName.slice(1);

function fieldLine(message: MessageDescriptor, field: FieldDescriptor): string {
  const type = field.typeName === undefined ? field.type.replace('TYPE_', '').toLowerCase() : bare(field.typeName);
  const repeated = field.label === 'LABEL_REPEATED' ? 'repeated ' : '';
  const oneof = message.oneofDecl?.[field.oneofIndex ?? -1];
  return `${field.number} ${field.name} ${repeated}${type}${oneof === undefined ? '' : ` in ${oneof.name}`}`;
}

function enumLines(scope: string, { name, value }: EnumDescriptor): readonly string[] {
  return value.map((each) => `enum ${scope}.${name} ${each.number ?? 0} ${each.name}`);
}

function messageLines(scope: string, message: MessageDescriptor): readonly string[] {
  const name = `${scope}.${message.name}`;
  const fields = (message.field ?? []).map((field) => `message ${name} ${fieldLine(message, field)}`);
  return [
    ...(fields.length === 0 ? [`message ${name} is empty`] : fields),
    ...(message.enumType ?? []).flatMap((each) => enumLines(name, each)),
    ...(message.nestedType ?? []).flatMap((each) => messageLines(name, each)),
  ];
}

function serviceLines(scope: string, { name, method }: ServiceDescriptor): readonly string[] {
  const side = (isStream: boolean | undefined, type: string): string => `${isStream ? 'stream ' : ''}${bare(type)}`;
  return method.map(
    (each) =>
      `rpc /${scope}.${name}/${each.name} ` +
      `${side(each.clientStreaming, each.inputType)} -> ${side(each.serverStreaming, each.outputType)}`,
  );
}

it("the .proto files match etcd's API definition exactly, apart from a list of Quorate extensions", async () => {
  const { stdout } = await promisify(execFile)(
    resolve(root, 'node_modules/.bin/buf'),
    ['build', 'proto', '--output', '-#format=json'],
    { cwd: root, maxBuffer: 16 * 1024 * 1024 },
  );
  const { file }: { file: readonly FileDescriptor[] } = JSON.parse(stdout);
  const ours = file
    .filter(({ name }) => name.startsWith('etcd/'))
    .flatMap(({ package: scope, messageType = [], enumType = [], service = [] }) => [
      ...messageType.flatMap((each) => messageLines(scope, each)),
      ...enumType.flatMap((each) => enumLines(scope, each)),
      ...service.flatMap((each) => serviceLines(scope, each)),
    ]);
  const contract = await readFile(resolve(root, 'test/testdata/etcd-v3-contract.txt'), 'utf8');
  expect(ours.toSorted()).toEqual([...contract.trim().split('\n'), ...extensions].toSorted());
});
