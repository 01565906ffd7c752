/** Sends the matrix's requests over real gRPC, to check that this transport gives the same verdicts. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { firstSeed } from '../../harness/seed.js';
import { serveMember, type ServedMember } from '../../server/rpc/served-member.js';
import { streamOf } from '../../../testing/virtual/draws.js';
import { ask, type Asked, drawCase, findingOf, groupsOf } from './cases.js';
import { type Actor, type Cast, drawCast } from './cast.js';
import { castCalls, type EncodedCall, ENDING_CALLS, loginCall, tokenIn } from './cast-calls.js';
import { GrpcLine } from './grpc-line.js';
import { placeHoldings, type Until } from './holdings.js';
import { call } from './member-line.js';
import { SessionLine } from './session-line.js';
import { type Line, SUBJECTS } from './subjects.js';

const WAVE = 200;
/** Calls that may block or send no response when they are authorized. */
const MAY_BE_SILENT = /Lock$|Campaign$|Observe$|Acquire$|session (cancel|grantAwait)$/;

let member: ServedMember;
beforeEach(async () => {
  member = await serveMember({ hasUsers: true });
});
afterEach(() => member.close());

const until: Until = async (holds) => void (await vi.waitUntil(holds, { timeout: 60_000, interval: 2 }));

async function done(line: GrpcLine, { path, request }: EncodedCall, token?: string): Promise<Uint8Array | undefined> {
  const pending = call(line, { path, isStream: false, request }, token);
  await until(() => pending.answer !== undefined);
  expect(pending.answer?.said, path).toBe('OK ');
  return pending.answer?.message;
}

async function linesOf(cast: Cast): Promise<ReadonlyMap<Actor, Line>> {
  const connection = new GrpcLine(member.connect());
  for (const each of castCalls(cast)) await done(connection, each);
  const lines = new Map<Actor, Line>();
  for (const actor of cast.actors) {
    const token = actor.login === 'none' ? undefined : tokenIn(await done(connection, loginCall(actor)));
    lines.set(actor, { member: 1n, connection, token, session: new SessionLine(connection, token) });
  }
  for (const each of ENDING_CALLS) await done(connection, each, rootOf(lines).token);
  return lines;
}

function rootOf(lines: ReadonlyMap<Actor, Line>): Line {
  const root = [...lines].find(([{ name }]) => name === 'root');
  if (root === undefined) throw new Error('a cast without root');
  return root[1];
}

it('every request of every user over gRPC is allowed or denied as the permission model predicts', async () => {
  const random = streamOf(firstSeed(), 'doors');
  const cast = drawCast(random);
  const lines = await linesOf(cast);
  // Every user makes every kind of request once.
  const cases = Array.from({ length: cast.actors.length * SUBJECTS.length }, (_, turn) =>
    drawCase(random, cast, 2 * turn),
  );
  const mismatches: string[] = [];
  for (let from = 0; from < cases.length; from += WAVE) {
    const wave = cases.slice(from, from + WAVE);
    const held = await placeHoldings(until, rootOf(lines).session, wave);
    for (const group of groupsOf(wave)) {
      const asked = group.flatMap((one) => {
        const line = lines.get(one.actor);
        return line === undefined ? [] : [ask(one, line)];
      });
      const maySayNothing = (each: Asked): boolean =>
        MAY_BE_SILENT.test(each.one.subject.name) && findingOf(each, held).expected === 'allowed';
      await until(() => asked.every((each) => each.pending.answer !== undefined || maySayNothing(each)));
      for (const each of asked) {
        const { mismatch } = findingOf(each, held);
        if (mismatch !== undefined) mismatches.push(mismatch);
        each.pending.cancel();
      }
    }
  }
  expect(mismatches).toEqual([]);
});
