/** The `members` commands against fake members whose membership changes. */
import { afterEach, expect, it } from 'vitest';
import { freePort } from '../../harness/ports.ts';
import { runCtl } from '../fake-host.ts';
import { FakeMembers } from '../fake-members.ts';

let members: FakeMembers | undefined;
afterEach(() => members?.stop());

it('quoratectl members replace can replace the member that it is connected to', async () => {
  members = await FakeMembers.start([
    { id: 0xan, name: 'a' },
    { id: 0xbn, name: 'b' },
  ]);
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '', QUORATE_TIMEOUT: '5s' };
  const { output, errors } = await runCtl(['members', 'replace', 'a', 'http://127.0.0.1:11000'], { environment });
  expect(errors).toBe('');
  expect(output).toMatch(/^removed member a \(0{15}a\)\.\nadded member 0{14}dd\./);
});

it('quoratectl members ls shows a learner that has not started as not yet voting', async () => {
  const learning = { id: 0xbn, name: 'b', isConnected: true, isLearner: true };
  members = await FakeMembers.start([
    { id: 0xan, name: 'a', look: { peers: [learning] } },
    { id: 0xbn, name: '' },
  ]);
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
  const { output } = await runCtl(['members', 'ls'], { environment });
  expect(output).toMatch(/ a +yes /);
  expect(output).toMatch(/ \(not started yet\) +not yet /);
});

it.each(['members lead b', 'health --cluster'])('quoratectl %s dials the URLs of its own scheme', async (command) => {
  const both = { isCurrent: true, otherUrls: [`https://127.0.0.1:${await freePort()}`] };
  members = await FakeMembers.start([
    { id: 0xan, name: 'a', ...both },
    { id: 0xbn, name: 'b', ...both },
  ]);
  const environment = { QUORATE_ENDPOINTS: members.addresses[1] ?? '' };
  expect(await runCtl(command.split(' '), { environment })).toMatchObject({ code: 0, errors: '' });
});

it.each(['members lead b', 'health --cluster', 'hashes'])(
  'quoratectl %s uses the given endpoints if the advertised ones are unreachable',
  async (command) => {
    const both = { isCurrent: true, isBehindNat: true };
    members = await FakeMembers.start([
      { id: 0xan, name: 'a', ...both },
      { id: 0xbn, name: 'b', ...both },
    ]);
    const [leader, follower] = members.addresses;
    const run = (endpoints = '') => runCtl(command.split(' '), { environment: { QUORATE_ENDPOINTS: endpoints } });
    expect(await run(`${follower},${leader}`)).toMatchObject({ code: 0 });
    expect((await run(follower)).code).not.toBe(0);
  },
);
