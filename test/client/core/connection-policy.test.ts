import { expect, it } from 'vitest';
import { type ConnectionFacts, ConnectionPolicy } from '../../../client/core/connection-policy.ts';
import type { MemberRotation } from '../../../client/core/member-rotation.ts';

it('a search that restarts dials every address in turn, even if all of them have links', () => {
  const configured = ['m1', 'm2', 'm3', 'm4', 'm5'];
  const members = { configured, advertised: [], current: 'm1', memberCount: 3 } as unknown as MemberRotation;
  const policy = new ConnectionPolicy(members, { below: () => 0 }, false);
  // The serving members m2 and m3 carry other streams on connections that accept no new one.
  const connections = configured.map((address) => {
    const health = address === 'm2' || address === 'm3' ? ('unusable' as const) : ('failing' as const);
    return { address, health, hasLinks: true, dialedAt: 0 };
  });
  const attempts = connections
    .filter(({ health }) => health === 'failing')
    .map((connection) => ({ connection, state: 'leaderless' as const }));
  for (const address of configured) policy.dialed({ address, cost: 0, reason: 'no-connection' }, 0);
  const dialed = [10_000, 20_000, 30_000, 40_000, 50_000].map((now) => {
    const step = policy.next({ attempts, startedAt: now, waitingSince: now }, connections, now);
    if (step === undefined || !('address' in step)) return undefined;
    policy.dialed(step, now);
    return step.address;
  });
  expect(new Set(dialed)).toEqual(new Set(configured));
});

it('a search first dials the member that still serves a stream on a retired connection', () => {
  const configured = ['m1', 'm2', 'm3', 'm4'];
  const members = { configured, advertised: [], current: 'm1', memberCount: 3 } as unknown as MemberRotation;
  const policy = new ConnectionPolicy(members, { below: () => 0 }, false);
  const leaderless = configured
    .slice(0, 3)
    .map((address) => ({ address, health: 'failing', hasLinks: true, dialedAt: 0 }) as const);
  const draining = { address: 'm4', health: 'unusable', hasLinks: true, isDraining: true, dialedAt: 0 } as const;
  configured.forEach((address, at) => policy.dialed({ address, cost: 0, reason: 'no-connection' }, at));
  const attempts = leaderless.map((connection) => ({ connection, state: 'leaderless' as const }));
  const search = { attempts, startedAt: 10_000, waitingSince: 10_000 };
  expect(policy.next<ConnectionFacts>(search, [...leaderless, draining], 10_000)).toMatchObject({ address: 'm4' });
});

it('the retries of a refusing address do not postpone the first dial of another address forever', () => {
  const members = { configured: ['m1', 'm2'], advertised: [], current: 'm1' } as unknown as MemberRotation;
  const policy = new ConnectionPolicy(members, { below: () => 0 }, false);
  const silent = { address: 'm1', health: 'idle', hasLinks: true, dialedAt: 0 } as const;
  const attempts = [{ connection: silent, state: 'opening' as const }];
  policy.dialed({ address: 'm1', cost: 9, reason: 'still-searching' }, 0);
  const dialed = [];
  for (let now = 1; now < 10_000;) {
    policy.lost({ ...silent, hasServed: false, phase: 'established' }, now);
    const step = policy.next({ attempts, startedAt: 1, waitingSince: now }, [silent], now);
    if (step === undefined || !('address' in step)) break;
    policy.dialed(step, (now = step.at));
    dialed.push(step.address);
  }
  expect(dialed.slice(0, 2)).toEqual(['m1', 'm2']);
});
