import { describe, expect, it } from 'vitest';
import { type AttemptEnd, NOTHING_SENT, type Outcome, outcomeAfter } from '../../../client/core/outcome.ts';

const afterAll = (ends: readonly AttemptEnd[]): Outcome => ends.reduce(outcomeAfter, NOTHING_SENT);

describe('the outcome of a retried write', () => {
  it.each<[readonly AttemptEnd[], Outcome]>([
    [[], 'notApplied'],
    [['notSent'], 'notApplied'],
    [['refused', 'notSent', 'refused'], 'notApplied'],
    [['lost'], 'unknown'],
    // A rejected second attempt proves nothing about the first.
    [['lost', 'refused'], 'unknown'],
    [['lost', 'notSent'], 'unknown'],
    [['refused', 'lost'], 'unknown'],
    // Only the state machine can resolve an unknown outcome.
    [['lost', 'provedNotApplied'], 'notApplied'],
    [['lost', 'refused', 'provedApplied'], 'applied'],
    [['provedApplied', 'lost'], 'applied'],
    [['provedApplied', 'refused'], 'applied'],
  ])('combines the results of all attempts: %j gives %s', (ends, outcome) => {
    expect(afterAll(ends)).toBe(outcome);
  });
});
