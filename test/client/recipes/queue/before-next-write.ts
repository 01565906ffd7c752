import { onTestFinished, vi } from 'vitest';
import { Requests } from '../../../../client/api/requests.ts';

/** Runs `change` once: after the next commit has read its schedules, and before it sends its writes. */
export function beforeNextWrite(change: () => Promise<unknown>): void {
  const range = Reflect.get(Requests.prototype, 'range');
  const spy = vi.spyOn(Requests.prototype, 'range').mockImplementation(function (this: Requests, ...args) {
    const request = range.apply(this, args);
    const [{ prefix }] = args as unknown as [{ prefix: string }];
    // For a new schedule, the count of all schedules is the last read.
    const isLast = (count: number): boolean => count > 0 || prefix.endsWith('/schedules/');
    return {
      ...request,
      decode(reader) {
        const result = request.decode(reader);
        if (!isLast(result.count)) return result;
        spy.mockRestore();
        return change().then(() => result) as never;
      },
    };
  });
  onTestFinished(() => spy.mockRestore());
}
