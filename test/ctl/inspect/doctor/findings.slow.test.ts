/** The headlines and subjects of findings, and the check of stuck work during an update. */
import { expect, it, onTestFinished } from 'vitest';
import type { Finding } from '../../../../ctl/inspect/doctor/finding.ts';
import { cases, three } from '../../fake-clusters.ts';
import { runCtl } from '../../fake-host.ts';
import { type FakeMember, FakeMembers } from '../../fake-members.ts';

async function doctor(fakes: readonly FakeMember[]): Promise<{ findings: Finding[]; members: { name: string }[] }> {
  const members = await FakeMembers.start(fakes);
  onTestFinished(() => members.stop());
  const environment = { QUORATE_ENDPOINTS: members.addresses[0] ?? '', XDG_CONFIG_HOME: '/nonexistent' };
  return JSON.parse((await runCtl(['doctor', '-o', 'json'], { environment })).output);
}

it.each(Object.entries(cases))('the findings have short headlines and name existing members: %s', async (_, fakes) => {
  const { findings, members } = await doctor(fakes);
  for (const { headline, subjects = [] } of findings) {
    expect(headline).toMatch(/^[^`\n]{10,60}$/);
    for (const { kind, name } of subjects)
      if (kind === 'member') expect(members.map((one) => one.name)).toContain(name);
  }
});

it('quoratectl doctor reports that it could not check work only if the check fails on all members', async () => {
  const failing = { failsWorkCheck: true };
  expect((await doctor(three({ a: failing, b: failing }))).findings).toEqual([]);
  expect((await doctor(three({ a: failing, b: failing, c: failing }))).findings).toMatchObject([
    { level: 'hint', code: 'work-unchecked', what: expect.stringContaining('the check failed') },
  ]);
});
