/** `status` and `doctor` against real members whose advertised client URLs cannot be dialed. */
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { createAdmin } from '../../../../client/index.ts';
import { createConfig } from '../../../../server/config/config.ts';
import type { RunningServer } from '../../../../server/host/running-server.ts';
import { startServer } from '../../../../server/server.ts';
import { Authority } from '../../../harness/certificates.ts';
import { freePort } from '../../../harness/ports.ts';
import { runCtl } from '../../fake-host.ts';

const running: RunningServer[] = [];
afterEach(async () => {
  await Promise.all(running.splice(0).map((server) => server.stop()));
});

/** Starts members a, b and c, and returns the client URL of a. `optionsOf` receives a free client port. */
async function startThree(optionsOf: (port: number) => object): Promise<string> {
  const places = await Promise.all(
    ['a', 'b', 'c'].map(async (name) => ({
      name,
      url: `http://127.0.0.1:${await freePort()}`,
      port: await freePort(),
    })),
  );
  const configs = places.map(({ name, url, port }) =>
    createConfig({
      name,
      'data-dir': ':memory:',
      'listen-peer-urls': url,
      'initial-advertise-peer-urls': url,
      'initial-cluster': places.map((place) => `${place.name}=${place.url}`).join(),
      ...optionsOf(port),
    }),
  );
  running.push(...(await Promise.all(configs.map((config) => startServer(config)))));
  return running[0]?.clientUrls[0] ?? '';
}

const unreachable = (port: number) => ({
  'listen-client-urls': `http://127.0.0.1:${port}`,
  'advertise-client-urls': `http://127.0.0.2:${port}`,
});

async function diagnose(command: string, ...args: string[]) {
  const { output, code } = await runCtl([command, '-o', 'json', ...args]);
  const { findings = [], members = [] } = JSON.parse(output || '{}');
  const codes = findings.map((finding: { code: string }) => finding.code);
  return {
    code,
    // Other findings depend on the load of the test machine.
    findings: codes.filter((one: string) => /^(client-urls|member-|no-leader|link-)/.test(one)),
    reports: members.map((member: { look?: { name: string } }) => member.look?.name),
  };
}

const HEALTHY = { code: 0, findings: ['client-urls-unreachable'], reports: ['a', 'b', 'c'] };

it('quoratectl status and doctor query members that they cannot reach through a member that they can reach', {
  tags: 'expensive',
}, async () => {
  const endpoint = `--endpoints=${await startThree(unreachable)}`;
  await expect.poll(() => diagnose('doctor', endpoint), { interval: 300 }).toEqual(HEALTHY);
  expect((await runCtl(['status', endpoint])).output).toContain('cannot be reached from here: b at 127.0.0.2:');
  await running.pop()?.stop();
  await expect
    .poll(() => diagnose('status', endpoint), { interval: 300 })
    .toEqual({ code: 0, findings: ['member-silent', 'client-urls-unreachable'], reports: ['a', 'b', undefined] });
});

it('quoratectl doctor treats a certificate name mismatch as an unreachable URL, not as a failed member', {
  tags: 'expensive',
}, async () => {
  const authority = new Authority();
  const { certFile, keyFile } = authority.issue('member', { san: 'IP:127.0.0.1' });
  const url = await startThree((port) => ({
    'listen-client-urls': `https://127.0.0.1:${port}`,
    'advertise-client-urls': `https://localhost:${port}`,
    'cert-file': certFile,
    'key-file': keyFile,
  }));
  const args = [`--endpoints=${url}`, `--cacert=${authority.certFile}`];
  // Each member warns of its own certificate.
  const findings = [...HEALTHY.reports.map(() => 'member-warns'), ...HEALTHY.findings];
  await expect.poll(() => diagnose('doctor', ...args), { interval: 300 }).toEqual({ ...HEALTHY, findings });
});

it('the diagnosis API requires a login, redacts names in events except for root, and needs no quorum', {
  tags: 'expensive',
}, async () => {
  const url = await startThree(unreachable);
  const adminOf = (user?: string) => {
    const admin = createAdmin(url, {
      timeout: 60_000,
      ...(user !== undefined && { auth: { user, password: 'secret' } }),
    });
    onTestFinished(() => admin.close());
    return admin;
  };
  const anonymous = adminOf();
  for (const name of ['root', 'alice']) await anonymous.users.add(name, 'secret');
  await anonymous.users.grantRole('root', 'root');
  await anonymous.auth.enable();
  const [root, alice] = [adminOf('root'), adminOf('alice')];
  const seesNames = async (admin: typeof root): Promise<boolean[]> =>
    (await admin.diagnosis.collect({ events: 500 })).map(({ events }) => events.some(({ names }) => names !== ''));
  await expect.poll(() => seesNames(root)).toEqual([true, true, true]);
  expect(await seesNames(alice)).toEqual([false, false, false]);
  await expect(anonymous.diagnosis.collect()).rejects.toMatchObject({ code: 'INVALID_AUTH_TOKEN' });

  await Promise.all(running.splice(1).map((server) => server.stop()));
  const [self, ...others] = await alice.diagnosis.collect({ events: 1 });
  expect(self).toMatchObject({ name: 'a', problem: undefined, events: [{}] });
  const missing = { report: undefined, problem: expect.any(String) };
  expect(others).toMatchObject([missing, missing]);
});
