import { describe, expect, it } from 'vitest';
import { type FindingCode, formatFinding, parseFinding } from '../../common/member-findings.ts';

/** The sentences as release 0.3.0 sends and parses them. */
const RELEASED: { readonly [Code in FindingCode]: readonly [string, Parameters<typeof formatFinding<Code>>[1]] } = {
  'no-leader': ['there has been no leader for 40 s: b: timeout', { duration: '40 s', obstacle: 'b: timeout' }],
  'second-cluster': [
    'two clusters accept writes: http://b:2380 runs the cluster ab, which lists the address of this member. Stop all members of one cluster',
    { address: 'http://b:2380', clusterId: 0xabn },
  ],
  'cluster-mismatch': ["cluster id mismatch: a7, this member's is b8", { callerClusterId: 0xa7n, clusterId: 0xb8n }],
  'low-quota': ['keys and history take 99 % of 1000 bytes', { percent: 99, quotaBytes: 1_000 }],
  'low-memory': [
    '80 bytes of memory are taken, the limit is 125: see --max-old-space-size of Node.js',
    { heapBytes: 80, heapLimitBytes: 125 },
  ],
  'low-disk': ['the disk has 300 bytes left, and at 250 puts are refused', { freeBytes: 300, neededBytes: 250 }],
  'low-inodes': ['the disk takes only 7 more files, and puts are refused', { freeFiles: 7 }],
  'member-joined': ['member 9 has joined the cluster as a learner', { name: 'member 9', isLearner: true }],
  'member-removed': ['d was removed from the cluster', { name: 'd' }],
  'leader-transfer': ['it is transferring leadership to b', { to: 'b' }],
};

describe.each(Object.keys(RELEASED) as FindingCode[])('the finding %s', (code) => {
  const [sentence, fields] = RELEASED[code];

  it('is sent as the released sentence', () => {
    expect(formatFinding(code, fields)).toBe(sentence);
  });

  it('is parsed from the released sentence, and from no other', () => {
    const others = Object.values(RELEASED).flatMap(([text]) => (text === sentence ? [] : [text]));
    expect(parseFinding(code, ...others)).toBeUndefined();
    expect(parseFinding(code, ...others, sentence)).toEqual(fields);
  });
});
