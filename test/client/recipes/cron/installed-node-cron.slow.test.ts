import { expect, it } from 'vitest';
import { checkNodeCron } from '../../../../client/recipes/cron/installed-node-cron.ts';

const failing = (message: string, code: string) => async () => {
  throw Object.assign(new Error(message), { code });
};

it.each(['ERR_MODULE_NOT_FOUND', 'MODULE_NOT_FOUND'])(
  'checkNodeCron names the package to install if node-cron is missing: %s',
  async (code) => {
    const loading = checkNodeCron(failing('no such package', code));
    await expect(loading).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      detail: expect.stringMatching(/: npm install node-cron@4$/),
    });
  },
);

it('checkNodeCron reports the cause if node-cron fails to load, as in a CommonJS bundle', async () => {
  const loading = checkNodeCron(failing('The "path" argument must be of type string', 'ERR_INVALID_ARG_TYPE'));
  const detail = expect.stringMatching(
    /^node-cron failed to load \(The "path" argument .*\): exclude it from your bundle/,
  );
  await expect(loading).rejects.toMatchObject({ code: 'UNSUPPORTED', detail });
});
