/** `elections run`, and the names of all `run` commands. locks-run.long.test.ts tests the supervision that they share. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { useMembers } from '../../harness/etcd.ts';
import { runCtl } from '../fake-host.ts';
import { RunningCommand } from '../running-command.ts';

describe('quoratectl', () => {
  const cluster = useMembers('quorate', 1);
  let client: Client;
  beforeAll(async () => {
    client = await connect(cluster().endpoints, { namespace: 'shop/', timeout: 60_000 });
  });
  afterAll(() => client.close());

  const environment = () => ({ QUORATE_ENDPOINTS: cluster().endpoints.join() });
  const ctl = (line: string) => runCtl(line.split(' '), { environment: environment() });
  function start(line: string, script = 'echo started; exec sleep 120'): RunningCommand {
    const command = new RunningCommand([...line.split(' '), '--', 'sh', '-c', script], environment());
    onTestFinished(() => command.signal('SIGKILL'));
    return command;
  }
  const untilStarted = (command: RunningCommand) => expect.poll(() => command.output).toBe('started\n');

  it.each(['--no-wait', '--outage-grace 1m', '--lock-delay 1m'])(
    'elections run %s returns the exit code, and resigns',
    async (flag) => {
      for (const code of [0, 7]) {
        const command = start(`elections run free ${flag}`, `exit ${code}`);
        expect(await command.ended).toMatchObject({ code });
        expect(command.errors.replace(/.*waiting for the election.*\n/, '')).toBe('');
        expect((await ctl('elections show free')).code).toBe(3);
      }
    },
  );

  it.each([
    ['--no-wait', 124],
    ['--wait 1s', 124],
    ['--no-wait --if-held skip', 0],
  ])('elections run %s exits with %i while the SDK leads', async (flags, code) => {
    const rival = () => start(`elections run taken --namespace shop/ ${flags}`, 'exit 9').ended;
    expect(await client.election('taken').lead(rival)).toMatchObject({ code });
  });

  it('elections run publishes its value, and exits with 123 after a lost term', async () => {
    const command = start('elections run lost --value here');
    await untilStarted(command);
    expect((await ctl('elections show lost -o raw')).output).toBe('here\n');
    await ctl('elections resign lost');
    expect(await command.ended).toMatchObject({ code: 123 });
    expect((await ctl('elections show lost')).code).toBe(3);
  });

  it('elections run ends a campaign on SIGTERM, and forwards the signal as the leader', async () => {
    const leader = start('elections run stop');
    await untilStarted(leader);
    const candidate = start('elections run stop');
    await expect.poll(async () => (await ctl('elections show stop')).output).toContain('1 waiter');
    for (const command of [candidate, leader]) {
      command.signal('SIGTERM');
      expect(await command.ended).toMatchObject({ code: 143 });
    }
    expect([candidate.output, (await ctl('elections show stop')).code]).toEqual(['', 3]);
  });

  it.each([
    ['locks', 'mutex/a', 'mutex/mutex/a', 'pass a\n'],
    ['elections', 'shop/election/a', 'election/shop/election/a', 'pass a --namespace shop/\n'],
  ])('%s run %s warns, and acquires %s', async (group, name, fullName, advice) => {
    const command = start(`${group} run ${name}`);
    await untilStarted(command);
    expect(command.errors).toContain(advice);
    expect(JSON.parse((await ctl(`${group} ls ${name} -o json`)).output)).toMatchObject([{ fullName }]);
  });

  it('cron run --every runs the command at a multiple of the interval', async () => {
    const command = start('cron run interval --every 1500ms', 'echo $QUORATE_SCHEDULED_AT');
    await expect.poll(() => command.output).toContain('\n');
    expect(Date.parse(command.output.split('\n')[0] ?? '') % 1_500).toBe(0);
  });

  it.each([
    ['--every 90m --timezone UTC', 'or only --every'],
    ['--every 90m --rule @daily --timezone UTC', 'or only --every'],
    ['--rule @daily', 'or only --every'],
    ['--every 500ms', '--every must'],
  ])('cron run refuses %s', async (flags, text) => {
    expect(await ctl(`cron run refused ${flags} -- true`)).toMatchObject({ errors: expect.stringContaining(text) });
  });

  it('cron run warns of a full name', async () => {
    const command = start('cron run shop/cron/a --rule @yearly --timezone UTC');
    await expect.poll(() => command.errors).toContain('pass a --namespace shop/');
  });

  it('locks run warns if its name is held as another kind of lock', async () => {
    await client.semaphore('gpu', { permits: 1 }).acquire();
    const command = start('locks run gpu --namespace shop/');
    await untilStarted(command);
    await expect.poll(() => command.errors).toContain('shop/semaphore/gpu by');
  });
});
