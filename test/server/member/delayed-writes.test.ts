import { setImmediate as settled } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { DelayedWrites } from '../../../server/member/delayed-writes.ts';

function start() {
  const writes = new DelayedWrites();
  const events: string[] = [];
  const add = (name: string, session: number | undefined, allowed = Promise.resolve()) =>
    writes.add(session, allowed, () => {
      events.push(name);
      return { answer: Promise.resolve(name), abandon: () => void events.push(`abandoned ${name}`) };
    });
  return { writes, events, add, check: Promise.withResolvers<void>() };
}

it('a pending permission check delays only the later writes of its session', async () => {
  const { writes, events, add, check } = start();
  add('first', 1, check.promise);
  add('checked without a session', undefined, check.promise);
  const second = add('second', 1);
  await Promise.all([add('other session', 2).answer, add('no session', undefined).answer]);
  check.resolve();
  expect(await second.answer).toBe('second');
  expect(events).toEqual(['other session', 'no session', 'first', 'second', 'checked without a session']);
  expect([writes.has(1), writes.has(2)]).toEqual([false, false]);
});

it('a denied write is not proposed, and its successor still waits for earlier writes', async () => {
  const { events, add, check } = start();
  add('first', 1, check.promise);
  await expect(add('denied', 1, Promise.reject(new Error('denied'))).answer).rejects.toThrow('denied');
  const third = add('third', 1);
  await settled();
  check.resolve();
  await third.answer;
  expect(events).toEqual(['first', 'third']);
});

it('an abandoned write releases its successor at once, and is never proposed', async () => {
  const { writes, events, add, check } = start();
  const [first, second] = [add('first', 1, check.promise), add('second', 1)];
  await settled();
  first.abandon();
  await expect(first.answer).rejects.toMatchObject({ code: 'CANCELED' });
  await second.answer;
  second.abandon();
  add('still checked', 1, Promise.withResolvers<void>().promise);
  check.resolve();
  await settled();
  expect([events, writes.has(1)]).toEqual([['second', 'abandoned second'], true]);
});
