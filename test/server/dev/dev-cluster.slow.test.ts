/** Tests the output of `quorate dev`, with scripts in place of the members. */
import { expect, it } from 'vitest';
import { DevCluster } from '../../../server/dev/dev-cluster.ts';
import { TestClock } from '../../../server/index.ts';

it('quorate dev ignores a delayed leader notification from an older Raft term when it prints the current leader', async () => {
  const member = (name: string, reports: readonly object[]) => ({
    name,
    clientPort: 1,
    peerPort: 2,
    args: [
      `for (const report of ${JSON.stringify(reports)}) process.send(report); process.on('message', () => process.exit())`,
    ],
  });
  const members = [
    member('m1', [{ isLeader: true, term: 3 }]),
    member('m2', [
      { isLeader: false, term: 3 },
      { isLeader: true, term: 2 },
    ]),
  ];
  let output = '';
  const print = (text: string): void => void (output += text);
  const cluster = new DevCluster(
    {
      action: 'run',
      layout: { members: 2 },
      members,
      dataDir: undefined,
      hasConsole: false,
      environment: {},
      ignored: [],
    },
    { command: ['-e'], killAfterMs: 1, clock: new TestClock(), printOut: print, printError: print },
  );
  const ended = cluster.run();
  await expect.poll(() => output).toContain('Quorate is ready');
  cluster.stop();
  await ended;
  expect(output.match(/.* is the leader/g)).toEqual(['m1 | is the leader']);
});
