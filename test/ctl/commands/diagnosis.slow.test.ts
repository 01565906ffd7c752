/** The output of `status`, `doctor` and `top` for fake members that report each kind of problem. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { stripVTControlCharacters } from 'node:util';
import { MemberRole } from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { afterEach, describe, expect, it } from 'vitest';
import type { Finding } from '../../../ctl/inspect/doctor/finding.ts';
import { cases, MINUTE_MS, slow, three } from '../fake-clusters.ts';
import { type FakeMember, FakeMembers } from '../fake-members.ts';
import { runCtl } from '../fake-host.ts';
import { formats, Transcript } from '../transcript.ts';

let members: FakeMembers | undefined;
afterEach(() => members?.stop());

async function transcriptOf(fakes: readonly FakeMember[]): Promise<Transcript> {
  members = await FakeMembers.start(fakes);
  const known = members.addresses.map((address, place) => {
    // The placeholder keeps the column width.
    return [address, `127.0.0.1:${'ABCDEFG'[place]}`.padEnd(address.length, '.')] as const;
  });
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '', XDG_CONFIG_HOME: '/nonexistent' };
  return new Transcript({ environment }, { known });
}

it('the diagnostic commands quoratectl status, doctor and top show a healthy cluster in every format', async () => {
  const text = await transcriptOf(three());
  await text.all('status');
  await text.all('doctor');
  for (const format of formats) await text.one(`top --times 1 --interval 100ms -o ${format}`);
  await text.matches('healthy');
});

it('quoratectl status queries each member directly if the endpoint is a load balancer', async () => {
  const balancer = { id: 0xan, name: 'a', isBalancer: true, look: { role: MemberRole.FOLLOWER } };
  members = await FakeMembers.start([...three(), balancer]);
  const [address = '', , , front = ''] = members.addresses;
  const { output } = await runCtl(['status', '-o', 'json'], { environment: { QUORATE_ENDPOINTS: front } });
  expect(JSON.parse(output).members[0]).toMatchObject({ name: 'a', role: 'leader', address });
});

it('quoratectl doctor prints an event once, and keeps the events of each member in JSON', async () => {
  members = await FakeMembers.start(three());
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
  expect((await runCtl(['doctor'], { environment })).output).toMatch(/Recent events:\n\S+ a,b,c: a leads in term 3\n$/);
  const { output } = await runCtl(['doctor', '-o', 'json'], { environment });
  expect(JSON.parse(output).members).toMatchObject(Array(3).fill({ events: [{ kind: 'leader-known' }] }));
});

it('quoratectl doctor names the last lost lock and its holder', async () => {
  const events = ['"mutex/first", client "a"', '"mutex/last", client "b"'].map((names, place) => ({
    agoMs: (2 - place) * MINUTE_MS,
    kind: 'grant-expired',
    text: 'a lease expired',
    names,
  }));
  members = await FakeMembers.start(three({ a: { events } }));
  const { output } = await runCtl(['doctor'], { environment: { QUORATE_ENDPOINTS: members.addresses[0] ?? '' } });
  expect(output.match(/a lease expired.*/g)).toEqual(['a lease expired: "mutex/last", client "b"']);
});

it('quoratectl doctor omits user names from its recent events, because its report is pasted into tickets', async () => {
  const events = [{ agoMs: MINUTE_MS, kind: 'users-changed', text: 'a user was added', names: '"billing"' }];
  members = await FakeMembers.start(three({ a: { events } }));
  const { output } = await runCtl(['doctor'], { environment: { QUORATE_ENDPOINTS: members.addresses[0] ?? '' } });
  expect(output.match(/a user was added.*/g)).toEqual(['a user was added']);
});

it('quoratectl doctor reports the stuck work that the leader knows, as the alerts do', async () => {
  const stuck = [{ code: 'partitions-unowned', name: Buffer.from('orders'), count: 4 }];
  members = await FakeMembers.start(three({ a: { stuck }, b: { look: { appliedIndex: 901n } } }));
  const { output } = await runCtl(['doctor'], { environment: { QUORATE_ENDPOINTS: members.addresses[1] ?? '' } });
  expect(output).toContain('4 partitions of orders');
});

it('quoratectl doctor --strict prints an advisory once, and keeps its conclusion and exit code', async () => {
  const look = { advisories: [{ code: 'risk', problem: 'a problem', effect: 'an effect', advice: 'set --flag' }] };
  members = await FakeMembers.start(three({ a: { look }, c: { look } }));
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
  const { code, output } = await runCtl(['doctor', '--strict'], { environment });
  expect(output).toMatch(
    /^Healthy: .*; 1 advisory\n\n1\. warning: a, c: a problem\n.*an effect\n.*set --flag\n\nMember status/,
  );
  expect(code).toBe(0);
  const json = await runCtl(['doctor', '-o', 'json'], { environment });
  expect(JSON.parse(json.output).conclusion).not.toContain('advisory');
});

describe('quoratectl top', () => {
  const total = (name: string, ended: bigint, ms: number, more = {}) => ({ name, ended, timed: ended, ms, ...more });
  const busy = three({
    a: {
      look: { requests: [total('put', 100n, 50)] },
      later: { requests: [total('/v3lockpb.Lock/Lock', 2n, 0, { timed: 0n, failed: 1n }), total('put', 400n, 950)] },
    },
    // This member restarts between the two samples.
    b: {
      look: { upMs: 9_000n, requests: [total('put', 7_000n, 7_000)] },
      later: { upMs: 50n, requests: [total('put', 100n, 300)] },
    },
    c: { look: { requests: [total('read', 9n, 9)] } },
  });
  const runTop = async (format: string): Promise<string> => {
    members = await FakeMembers.start(busy);
    const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
    return (await runCtl(['top', '--times', '1', '--interval', '100ms', '-o', format], { environment })).output;
  };

  it('sorts request types by rate, and shows the rate of each member', async () => {
    const [, shown = ''] = (await runTop('table')).split('Busiest requests:\n');
    const lines = shown.trimEnd().split('\n');
    expect(lines.map((line) => line.replace(/\d+\.\d\b/g, 'N').replace(/ +/g, ' '))).toEqual([
      'REQUEST REQUESTS/S FAILED/S AVERAGE BY MEMBER',
      'put N N 3ms a N, b N',
      '/v3lockpb.Lock/Lock N N a N',
    ]);
  });

  it('lists the busiest key prefixes, summed over all members', async () => {
    const folder = (name: string, reads: bigint, writes: bigint) => ({ folder: Buffer.from(name), reads, writes });
    const looks = {
      a: { look: { upMs: 600_000n, folders: [folder('/app/', 60n, 0n), folder('', 6n, 0n)] } },
      // This member has been up for 30 seconds.
      b: { look: { upMs: 30_000n, folders: [folder('/app/', 0n, 60n), folder('/\u001b[2J/', 3n, 0n)] } },
    };
    members = await FakeMembers.start(three(looks));
    const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
    const { output } = await runCtl(['top', '--times', '1', '--interval', '100ms'], { environment });
    const [, shown = ''] = output.split('Busiest key prefixes of the last minute:\n');
    expect(
      shown
        .trimEnd()
        .split('\n')
        .map((line) => line.replace(/  +/g, ' | ')),
    ).toEqual([
      'FOLDER | READS/S | WRITES/S | BY MEMBER',
      '/app/ | 1.0 | 2.0 | b 2.0, a 1.0',
      '(other keys) | 0.1 | 0.0 | a 0.1',
      '/\\x1b[2J/ | 0.1 | 0.0 | b 0.1',
    ]);
  });

  it('-o json lists all request types for each member', async () => {
    const [a, b, c] = JSON.parse(await runTop('json'));
    expect(a.requests).toMatchObject([{ name: 'put', averageMs: 3 }, { name: '/v3lockpb.Lock/Lock' }]);
    expect(a.requests[1].averageMs).toBeUndefined();
    expect(a.requests[0].perSecond / a.requests[1].failedPerSecond).toBeCloseTo(300);
    expect(a.requests[0].perSecond / b.requests[0].perSecond).toBeCloseTo(3);
    expect(c.requests).toEqual([]);
  });
});

describe('the diagnostic commands quoratectl status and doctor', () => {
  it.each(Object.entries(cases))('print the expected diagnosis in the cluster scenario: %s', async (name, fakes) => {
    const text = await transcriptOf(fakes);
    await text.one('status');
    await text.one('doctor -o raw');
    await text.one('doctor');
    await text.matches(`doctor/${name.replaceAll(/\W+/g, '-')}`);
  });
});

it('quoratectl status and doctor print the same text to a pipe and, in color, to a terminal', async () => {
  members = await FakeMembers.start(three({ a: { look: { syncs: slow } } }));
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
  for (const command of ['status', 'doctor']) {
    const outputs = [
      await runCtl([command], { environment }),
      await runCtl([command], { environment, isTerminal: true }),
      await runCtl([command], { environment: { ...environment, NO_COLOR: '1' }, isTerminal: true }),
      await runCtl([command, '--no-color'], { environment, isTerminal: true }),
    ].map(({ output }) => output.replace(/\d{4}-\S+Z/g, 'INSTANT'));
    const [piped = '', coloured = ''] = outputs;
    expect(coloured).toContain('\x1b[33m');
    expect(stripVTControlCharacters(coloured)).toBe(piped);
    expect(outputs.slice(2)).toEqual([piped, piped]);
  }
});

it('quoratectl status counts a learner as reachable, although it rejects MemberList', async () => {
  members = await FakeMembers.start(three({ c: { isLearner: true } }));
  const [a = '', , c = ''] = members.addresses;
  const { output, code } = await runCtl(['status'], { environment: { QUORATE_ENDPOINTS: a } });
  expect(output).toContain('3 of 3 members reachable');
  expect(output).toMatch(/^c +learner /m);
  expect(output).not.toContain('warning');
  expect(code).toBe(0);
  const alone = await runCtl(['status'], { environment: { QUORATE_ENDPOINTS: c } });
  expect(alone.errors).toContain(`${c}: a learner, which does not serve the member list`);
  expect(alone.errors).toContain('--endpoints');
});

it('quoratectl status queries several endpoints without a Node.js process warning', async () => {
  members = await FakeMembers.start(three());
  const warnings: string[] = [];
  const note = ({ name }: Error): void => void warnings.push(name);
  process.on('warning', note);
  try {
    await runCtl(['status'], { environment: { QUORATE_ENDPOINTS: members.addresses.join() } });
  } finally {
    process.off('warning', note);
  }
  expect(warnings).toEqual([]);
});

it('quoratectl status prints an error in every format if no endpoint is reachable', async () => {
  const text = await transcriptOf(three({ a: { isDown: true } }));
  await text.all('status');
  await text.matches('doctor/nobody-answers');
});

it('quoratectl doctor reports an endpoint of another cluster as critical', async () => {
  const text = await transcriptOf(three());
  const others = await FakeMembers.start([{ id: 1n, name: 'x', status: { header: { clusterId: 7n, memberId: 1n } } }]);
  const outcome = await text.one(`doctor -o raw --endpoints ${[members?.addresses[0], ...others.addresses].join(',')}`);
  others.stop();
  expect(outcome).toMatchObject({ code: 1, output: 'critical other-cluster\n' });
});

it("quoratectl doctor prints a member's warning unchanged, even if it contains a TLS error message", async () => {
  const warning = 'the restored cluster is provisional (failed probes: b: self-signed certificate)';
  const text = await transcriptOf(three({ a: { look: { warnings: [warning] } } }));
  expect((await text.one('doctor -o json')).output).toContain(warning);
});

describe('the lock checks of quoratectl doctor', () => {
  const who = (metadata: string, more: object = {}) => ({ metadata: Buffer.from(metadata), owner: metadata, ...more });
  const queue = (name: string, holder: string, waiter: string) => ({
    name: Buffer.from(name),
    granted: [who(holder, { token: 7n, lease: 5n, ageMs: 7_200_000n })],
    waiting: [who(waiter, { lease: 6n })],
    waitingCount: 1,
  });
  const doctor = async (queues: NonNullable<FakeMember['queues']>): Promise<readonly Finding[]> => {
    members = await FakeMembers.start(three({ a: { queues } }));
    const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
    return JSON.parse((await runCtl(['doctor', '-o', 'json'], { environment })).output).findings;
  };

  it('do not report waiting election candidates as blocked', async () => {
    expect(await doctor([queue('election/one', 'alpha', 'beta'), queue('election/two', 'beta', 'alpha')])).toEqual([]);
  });

  it('do not report the standby consumers of change feeds as blocked', async () => {
    expect(await doctor([queue('feed/one', 'alpha', 'beta'), queue('feed/two', 'beta', 'alpha')])).toEqual([]);
  });

  it('suggest commands that are correctly quoted for a shell', async () => {
    const [held] = await doctor([queue("mutex/bob's report", 'alpha', 'beta')]);
    expect(held).toMatchObject({ code: 'long-hold' });
    expect(held?.advice).toContain("`quoratectl locks show 'bob'\\''s report'`");
    members?.stop();
    const circle = await doctor([queue('mutex/one', 'alpha', 'beta'), queue('mutex/two', 'beta', 'alpha')]);
    expect(circle[0]).toMatchObject({ code: 'waiting-circle' });
    expect(circle[0]?.advice).toContain('`quoratectl locks force one --token 7`');
  });
});

it('quoratectl corrects displayed times for the clock skew of each member', async () => {
  const hour = 3_600_000;
  const lost = { kind: 'leader-lost', text: 'a leads no more' };
  members = await FakeMembers.start(
    three({
      // Two hours behind.
      a: {
        look: {
          wallTimeMs: BigInt(Date.now() - 2 * hour),
          slowRequests: [{ method: 'put', ms: 200, wallTimeMs: BigInt(Date.now() - 2 * hour), caller: '', reason: '' }],
        },
        events: [
          ...[50, 40, 30].map((minutes) => ({ agoMs: 2 * hour + minutes * MINUTE_MS, ...lost })),
          { agoMs: 2 * hour + 20 * MINUTE_MS, kind: 'leader-known', text: 'this member leads in term 4' },
        ],
      },
    }),
  );
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '' };
  const { output } = await runCtl(['doctor'], { environment });
  expect(output).toMatch(/a has been the leader for 2\dm/);
  expect(output).toContain('the leader was lost 3 times in the last hour');
  expect(output.trimEnd()).toMatch(/a: a leads in term 4$/);
  const top = await runCtl(['top', '--times', '1', '--interval', '100ms'], { environment });
  const ended = /\S+T\S+Z/.exec(top.output.slice(top.output.indexOf('put')))?.[0] ?? '';
  expect(Math.abs(Date.parse(ended) - Date.now())).toBeLessThan(MINUTE_MS);
});

it('quoratectl put suggests `quoratectl doctor` if a member accepts the connection but never responds', async () => {
  // Imitates a member without a leader, which cannot open a session.
  const silent = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const endpoint = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const environment = { QUORATE_ENDPOINTS: endpoint, QUORATE_TIMEOUT: '500ms' };
  const { code, errors } = await runCtl(['put', 'k', 'v'], { environment });
  silent.close();
  expect(code).toBe(4);
  expect(errors).not.toContain('can be reached');
  expect(errors).toContain('run `quoratectl doctor`');
});
