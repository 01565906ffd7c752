import { afterEach, expect, it } from 'vitest';
import { isPast } from '../../../ctl/supervisor/deadlines.ts';
import { runCtl } from '../fake-host.ts';

const { platform } = process;
const setPlatform = (value: NodeJS.Platform): void => void Object.defineProperty(process, 'platform', { value });
afterEach(() => setPlatform(platform));

it.each([
  ['locks', 125],
  ['cron', 1],
])('quoratectl %s run refuses to start on Windows', async (group, code) => {
  setPlatform('win32');
  expect(await runCtl([group, 'run', 'job', '--', 'true'])).toMatchObject({
    code,
    errors: expect.stringContaining(`${group} run is not supported on Windows`),
  });
});

it('quoratectl locks run allows for the one-second resolution of macOS uptime when it checks lease expiry', () => {
  setPlatform('darwin');
  const deadline = { awakeMs: 600, bootMs: 600 };
  expect(isPast(deadline, { awakeMs: 10, bootMs: 1_000 })).toBe(false);
  expect(isPast(deadline, { awakeMs: 10, bootMs: 2_000 })).toBe(true);
});
