import { expect, it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { inBackground, startTimedMember } from '../timed-member.ts';

it.runIf(requirePeer('quorate'))(
  'a lock counts as lost if an operator revokes its lease, and not if its client closes',
  async () => {
    const { client, clock, ctl, screen } = await startTimedMember();
    const app = await client('app', '');
    const lease = await app.lease.grant({ ttl: 60_000 });
    await app.mutex('taken').acquire({ lease });
    await app.mutex('routine').acquire();
    inBackground(app.feed('routine', { prefix: 'p/' }).consume(() => undefined));
    await clock.advance(1_000);
    await ctl('leases', 'revoke', lease.id);
    await app.close();
    const { output } = await ctl('events');
    expect(output).toMatch(/grant-revoked.*mutex\/taken/);
    expect(output).not.toContain('routine');
    expect((await ctl('doctor')).output).toContain('`quoratectl events` lists');
    const ends = { 'mutex/taken': 'lease revoked', 'mutex/routine': 'released', 'feed/routine': 'released' };
    for (const [name, end] of Object.entries(ends))
      expect(JSON.stringify(await screen('lock', { name }))).toContain(`"text":"${end}"`);
  },
);

it('the release of a lock through the REST API is no event', async () => {
  const { url, ctl } = await startTimedMember();
  const { lease } = Object(await (await fetch(`${url}/locks/nightly`, { method: 'POST' })).json());
  expect((await fetch(`${url}/locks/nightly?lease=${lease}`, { method: 'DELETE' })).status).toBe(204);
  expect(await ctl('events')).toMatchObject({ code: 0, output: expect.not.stringContaining('nightly') });
});

it('enabling authentication twice is one event', async () => {
  const { enableAuth, toolsOf } = await startTimedMember();
  await enableAuth({});
  const { ctl } = await toolsOf('root');
  expect((await ctl('auth', 'enable')).code).toBe(0);
  expect((await ctl('events')).output.match(/authentication was enabled/g)).toHaveLength(1);
});
