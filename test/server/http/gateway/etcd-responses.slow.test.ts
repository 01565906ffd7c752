/** Details of responses on which the tests of etcd 3.7 and of Kubernetes rely, read through the JSON gateway. */
import { beforeEach, expect, it } from 'vitest';
import { type ServedMember, serveMember } from '../../rpc/served-member.ts';

const key = btoa('color');
let member: ServedMember;

beforeEach(async () => {
  member = await serveMember();
  for (const value of ['red', 'green', 'blue']) await post('kv/put', { key, value: btoa(value) });
});

function post(path: string, body: object): Promise<Response> {
  return fetch(`http://127.0.0.1:${member.port}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
}

async function* results(path: string, request: object) {
  let rest = '';
  for await (const text of (await post(path, request)).body?.pipeThrough(new TextDecoderStream()) ?? []) {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) yield JSON.parse(line).result;
  }
}

async function firstOf(count: number, path: string, request: object) {
  const found = [];
  for await (const result of results(path, request)) if (found.push(result) === count) break;
  return found;
}

it.each([
  [0, '4'],
  [1, '1'],
  [3, '2'],
])(
  'a watch from revision %i is confirmed with revision %s, which precedes its first event',
  async (start, revision) => {
    const [created] = await firstOf(1, 'watch', { create_request: { key, start_revision: start } });
    expect(created).toMatchObject({ created: true, header: { revision } });
  },
);

it('a watch from the compacted revision gets no previous value, also while another watch is open', async () => {
  const other = results('watch', { create_request: { key: btoa('other'), prev_kv: true } });
  await other.next();
  for (const value of ['white', 'black']) await post('kv/put', { key, value: btoa(value) });
  await post('kv/compaction', { revision: 5, physical: true });
  const [, { events }] = await firstOf(2, 'watch', { create_request: { key, start_revision: 5, prev_kv: true } });
  await other.return();
  expect(events.map((event: { prev_kv?: { value: string } }) => event.prev_kv?.value)).toEqual([
    undefined,
    btoa('white'),
  ]);
});

it('a snapshot response has the storage version', async () => {
  expect(await firstOf(1, 'maintenance/snapshot', {})).toMatchObject([{ version: '3.6.0' }]);
});
