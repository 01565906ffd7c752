import { describe, expect, it } from 'vitest';
import type { Answer, Operation } from '../../checkers/operation.ts';
import { RevisionGaps } from './revision-gaps.ts';

function answered(revision: number, answer: Answer): Operation {
  const call = { kind: 'compact', revision: 1 } as const;
  return { client: 0, member: 'm1', call, outcome: { kind: 'ok', revision, answer }, startMs: 0, endMs: 0 };
}

function shown(revision: number, ...modRevisions: readonly number[]): Operation {
  const kvs = modRevisions.map((modRevision) => ({
    key: `k${modRevision}`,
    value: 'v',
    createRevision: modRevision,
    modRevision,
    version: 1,
  }));
  return answered(revision, { kind: 'range', kvs, more: false, count: kvs.length });
}

describe("the simulator's tracker of which call wrote each revision", () => {
  it('returns each revision that no response accounts for, up to the highest observed revision', () => {
    const gaps = new RevisionGaps();
    gaps.learn(answered(2, { kind: 'put' }));
    gaps.learn(shown(6, 4));
    gaps.learn(answered(5, { kind: 'txn', succeeded: false, results: [{ kind: 'deleteRange', deleted: 1 }] }));
    expect(gaps.next()).toEqual({ gap: 3, readAt: [2, 3] });
    gaps.close(3);
    expect(gaps.next(5)).toBeUndefined();
    expect(gaps.next()).toEqual({ gap: 6, readAt: [5, 6] });
    gaps.learn(shown(6, 6));
    expect(gaps.next()).toBeUndefined();
  });

  it('does not treat a compaction or a no-op delete as the writer of the revision in its response header', () => {
    const gaps = new RevisionGaps();
    gaps.learn(answered(2, { kind: 'deleteRange', deleted: 0 }));
    gaps.learn(answered(2, { kind: 'compact' }));
    expect(gaps.next()).toEqual({ gap: 2, readAt: [1, 2] });
  });

  it('excludes revisions created by a lease expiry or revoke', () => {
    const gaps = new RevisionGaps((revision) => revision === 3);
    gaps.learn(answered(5, { kind: 'put' }));
    gaps.learn(shown(5, 2));
    expect(gaps.next()).toEqual({ gap: 4, readAt: [3, 4] });
  });
});
