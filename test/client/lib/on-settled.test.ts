import { expect, it } from 'vitest';
import { onSettled } from '../../../client/lib/on-settled.ts';

it.each(['resolve', 'reject'] as const)(
  'onSettled (a removable promise handler) calls %s only on handlers that were not removed',
  async (end) => {
    const work = Promise.withResolvers<Error>();
    const calls: string[] = [];
    const wait = (name: string) =>
      onSettled(work.promise, {
        resolve: (value) => calls.push(`${name} resolve ${String(value)}`),
        reject: (error) => calls.push(`${name} reject ${String(error)}`),
      });
    for (const leave of [wait('left'), wait('left too')]) leave();
    const leaveLate = wait('reusing');
    work[end](new Error('x'));
    await Promise.allSettled([work.promise]);
    leaveLate();
    wait('late');
    await Promise.allSettled([work.promise]);
    expect(calls).toEqual([`reusing ${end} Error: x`, `late ${end} Error: x`]);
  },
);
