/** Tests when a stopping pod removes its member from the cluster, and how long it retries. */
import { describe, expect, it } from 'vitest';
import { isSurplus, leaveIfSurplus, leaveMsMax } from '../../../server/membership/leave.ts';
import type { Scale } from '../../../server/membership/stateful-set.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import type { MemberChange } from '../../../server/member/member.ts';
import { VirtualClock } from '../node/virtual-clock.ts';

const scale = (replicas: number, more: Partial<Scale> = {}): Scale => ({
  firstNumber: 0,
  replicas,
  isDeleted: false,
  ...more,
});

it.each([
  ['q-2', scale(3), false],
  ['q-3', scale(3), true],
  ['q-0', scale(1), false],
  ['q-0', scale(0), false],
  ['q-2', scale(1, { isDeleted: true }), false],
  ['q-3', scale(2, { firstNumber: 3 }), false],
  ['q-5', scale(2, { firstNumber: 3 }), true],
  ['q-0', scale(2, { firstNumber: 3 }), true],
  ['other', scale(1), false],
])(
  'a pod counts as scaled down only if its ordinal is outside a running StatefulSet (pod %s, set %j: %s)',
  (name, set, expected) => {
    expect(isSurplus(name, set)).toBe(expected);
  },
);

describe('a member whose pod stops', () => {
  const run = async (scales: readonly (Scale | Error)[], refusals: readonly (Error | undefined)[]) => {
    const clock = new VirtualClock();
    const changes: MemberChange[] = [];
    const lines: string[] = [];
    let reads = 0;
    const log = (text: string): number => lines.push(text);
    const left = leaveIfSurplus({
      name: 'q-3',
      node: { id: 10n, handOver: () => Promise.resolve() },
      member: {
        changeMember: (change) => {
          const refusal = refusals[Math.min(changes.length, refusals.length - 1)];
          changes.push(change);
          return refusal === undefined ? Promise.resolve([]) : Promise.reject(refusal);
        },
      },
      readScale: () => {
        const current = scales[Math.min(reads, scales.length - 1)] as Scale | Error;
        reads += 1;
        return current instanceof Error ? Promise.reject(current) : Promise.resolve(current);
      },
      clock,
      logger: { ...silentLogger, warn: log, error: log },
    });
    let isOver = false;
    void left.then(() => (isOver = true));
    while (!isOver) await clock.advance(100);
    return { left: await left, changes, lines, ms: clock.now() };
  };
  const refused = new QuorateError('UNHEALTHY_CLUSTER');

  it('leaves the cluster if the StatefulSet was scaled down', async () => {
    expect(await run([scale(3)], [undefined])).toMatchObject({
      left: true,
      changes: [{ change: 'remove', id: 10n }],
      lines: [],
    });
  });

  it('stays in the cluster if the pod only restarts', async () => {
    expect(await run([scale(4)], [undefined])).toMatchObject({ left: false, changes: [], lines: [] });
  });

  it('retries removing itself from the cluster after UNHEALTHY_CLUSTER and after an unknown outcome', async () => {
    const lost = new QuorateError('OUTCOME_UNKNOWN');
    const gone = new QuorateError('MEMBER_NOT_FOUND');
    const { left, changes } = await run([scale(3)], [refused, refused, lost, gone]);
    expect([left, changes.length]).toEqual([true, 4]);
  });

  it('stops retrying its own removal if the StatefulSet is scaled back up', async () => {
    expect(await run([scale(3), scale(5)], [refused])).toMatchObject({ left: false, changes: [{}] });
  });

  it('stops retrying its own rejected removal after a timeout, and logs the command for removing it manually', async () => {
    const { left, lines, ms } = await run([scale(3)], [refused]);
    expect(left).toBe(false);
    expect(ms).toBeLessThanOrEqual(leaveMsMax + 1_000);
    expect(lines.join()).toContain('`etcdctl member remove a`');
  });

  it('stays in the cluster if the replica count cannot be read', async () => {
    const { left, changes, lines } = await run([new Error('403')], [undefined]);
    expect([left, changes.length]).toEqual([false, 0]);
    expect(lines.at(-1)).toContain('`etcdctl member remove a`');
  });
});
