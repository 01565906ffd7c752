/** `doctor` and `status` must identify real faults in a cluster of member processes. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, it } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { Authority } from '../../../harness/certificates.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';
import {
  type Member,
  type MemberSpec,
  planMembers,
  requirePeer,
  startMember,
  untilServing,
} from '../../../harness/etcd.ts';
import { secureArgs } from '../../../harness/secure-members.ts';
import { runCtl } from '../../fake-host.ts';
import { RunningCommand } from '../../running-command.ts';

describe.skipIf(!requirePeer('quorate')).concurrent('quoratectl doctor (cluster diagnosis)', () => {
  const proxies: FaultProxy[] = [];
  const clients: Client[] = [];
  let root = '';
  let members: Member[] = [];

  const start = async (spec: MemberSpec): Promise<Member> => ({ spec, process: await startMember('quorate', spec) });
  const at = (place: number): Member => members[place] as Member;
  const optionsFor = (place: number) => ({
    environment: { QUORATE_ENDPOINTS: at(place).spec.endpoint, XDG_CONFIG_HOME: root },
  });
  /** Level and code of each finding. */
  const findings = async (place = 0): Promise<readonly string[]> =>
    (await runCtl(['doctor', '-o', 'raw'], optionsFor(place))).output.split('\n').filter(Boolean);
  const doctorOutput = async (place = 0): Promise<string> => (await runCtl(['doctor'], optionsFor(place))).output;

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'quorate-doctor-'));
    const forPeers = async (endpoint: string): Promise<string> => {
      const proxy = await FaultProxy.start(endpoint);
      proxies.push(proxy);
      return proxy.endpoint;
    };
    members = await Promise.all((await planMembers(3, root, { forPeers })).map(start));
    await Promise.all(members.map(({ process, spec }) => untilServing(process, spec.endpoint)));
  });
  afterEach(async () => {
    await Promise.all(clients.splice(0).map((client) => client.close({ timeout: 100 })));
  });
  afterAll(async () => {
    await Promise.all(members.map(({ process }) => process.stop()));
    await Promise.all(proxies.map((proxy) => proxy.stop()));
    await rm(root, { recursive: true, force: true });
  });

  it('reports a deadlock between two lock holders', { concurrent: false }, async ({ expect }) => {
    const [one, two] = (await Promise.all([0, 1].map((place) => connect(at(place).spec.endpoint)))) as [Client, Client];
    clients.push(one, two);
    await one.mutex('x').acquire({ metadata: 'one' });
    await two.mutex('y').acquire({ metadata: 'two' });
    const giveUp = new AbortController();
    const { signal } = giveUp;
    const waits = [one.mutex('y').acquire({ signal }), two.mutex('x').acquire({ signal })].map((wait) =>
      wait.catch(() => 0),
    );
    await expect.poll(() => findings()).toContain('warning waiting-circle');
    giveUp.abort();
    await Promise.all(waits);
  });

  it('reports a paused lock holder that blocks other clients', { concurrent: false }, async ({ expect }) => {
    const client = await connect(at(0).spec.endpoint);
    clients.push(client);
    const holder = new RunningCommand(
      ['locks', 'run', 'z', '--ttl', '20s', '--', 'sh', '-c', 'echo held; exec sleep 100'],
      optionsFor(0).environment,
    );
    await expect.poll(() => holder.output).toBe('held\n');
    const waiting = client.mutex('z').acquire();
    holder.signal('SIGSTOP');
    await expect
      .poll(() => doctorOutput())
      .toMatch(/the holder of mutex z, \S+ \d+: sh.* has not renewed its lease for \d+s/);
    holder.signal('SIGTERM');
    holder.signal('SIGCONT');
    await (await waiting).release();
  });

  it('reports a member whose event loop is repeatedly blocked', { concurrent: false }, async ({ expect }) => {
    for (let times = 0; times < 8; times += 1) {
      at(2).process.signal('SIGSTOP');
      await delay(300);
      at(2).process.signal('SIGCONT');
      await delay(100);
    }
    await expect.poll(() => findings()).toContainEqual(expect.stringMatching(/busy-process$/));
    expect(await doctorOutput()).toContain('the event loop of m3 is repeatedly blocked');
  });

  it('reports a member that responds to clients but is unreachable for its peers', { concurrent: false }, async ({
    expect,
  }) => {
    const leader = await leaderPlace();
    const cut = (leader + 1) % 3;
    // Blocks all peer traffic to this member, including responses.
    for (const [place, proxy] of proxies.entries()) if (place === cut) await proxy.refuse();
    at(cut).process.signal('SIGSTOP');
    await delay(2_500);
    at(cut).process.signal('SIGCONT');
    const name = at(cut).spec.name;
    await expect.poll(() => doctorOutput(leader)).toMatch(new RegExp(`has not reached ${name}`));
    expect(await findings(leader)).toContain('warning link-broken');
    await proxies[cut]?.listen();
    await expect.poll(() => findings(leader)).not.toContain('warning link-broken');
  });

  it('reports a member that is down, and the lost quorum after a second one fails', { concurrent: false }, async ({
    expect,
  }) => {
    at(1).process.signal('SIGKILL');
    await at(1).process.exited;
    await expect.poll(() => findings()).toContain('warning member-silent');
    expect(await doctorOutput()).toMatch(/m2 is unreachable: connection refused/);
    at(2).process.signal('SIGKILL');
    await at(2).process.exited;
    await expect.poll(() => findings()).toContain('critical no-leader');
    await expect.poll(() => doctorOutput()).toMatch(/m1 is not ready: no majority for \d+ s/);
    const { output, code } = await runCtl(['status'], optionsFor(0));
    expect(output).toMatch(/1 of 3 voters reachable, and an election needs 2\. Missing: m2 \(.*\); m3 \(/);
    expect(code).toBe(1);
    for (const place of [1, 2]) members[place] = await start(at(place).spec);
    await expect.poll(() => findings()).not.toContain('critical no-leader');
  });

  async function leaderPlace(): Promise<number> {
    const { output } = await runCtl(['status', '-o', 'raw'], optionsFor(0));
    const place = members.findIndex(({ spec }) => output.includes(`${spec.name} leader`));
    return place === -1 ? 0 : place;
  }
});

describe.skipIf(!requirePeer('quorate')).concurrent('quoratectl doctor with TLS', () => {
  it('reports a certificate that expires soon, and an expired certificate', async ({ expect }) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-doctor-tls-'));
    const authority = new Authority();
    authority.issue('member', { toDays: 5 });
    const [spec] = (await planMembers(1, folder)) as [MemberSpec];
    const member = await startMember('quorate', spec, secureArgs(spec, authority));
    const { certFile, keyFile } = authority.issue('ctl');
    const environment = {
      QUORATE_ENDPOINTS: `https://${spec.endpoint}`,
      QUORATE_CACERT: authority.certFile,
      QUORATE_CERT: certFile,
      QUORATE_KEY: keyFile,
      XDG_CONFIG_HOME: folder,
    };
    const doctor = () => runCtl(['doctor'], { environment });
    try {
      await expect.poll(async () => (await doctor()).output).toMatch(/the certificate of m1 expires in 4d/);
      // The member reloads its certificate, but rejects one that has already expired.
      authority.issue('member', { fromDays: -3, toDays: 20 / 86_400 });
      await expect.poll(async () => (await doctor()).errors).toMatch(/certificate has expired/);
      expect((await doctor()).errors).toContain('renew the certificate or its CA');
    } finally {
      await member.stop();
      await rm(folder, { recursive: true, force: true });
    }
  });
});
