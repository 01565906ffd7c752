/** Runs the authorization matrix: every kind of user makes every request on each member of three-member clusters. */
import { expect, it } from 'vitest';
import { firstSeed, runs } from '../../harness/seed.ts';
import { Matrix } from './matrix.ts';

it('every member allows or denies random requests as the permission model predicts', async () => {
  const cases = runs({ always: 2_000, nightly: 60_000 });
  const mismatches: string[] = [];
  const { verdicts, notServed } = await new Matrix(firstSeed(), (one) => mismatches.push(one)).run(cases);
  expect(mismatches.slice(0, 10)).toEqual([]);
  for (const verdict of ['allowed', 'denied', 'unauthenticated', 'invalid token'] as const) {
    expect(verdicts.get(verdict)).toBeGreaterThan(cases / 10);
  }
  expect([...notServed]).toEqual([]);
}, 600_000);
