/** The response and the log output of Maintenance.Defragment. */
import { MaintenanceDefinition } from '../../../../proto/gen/etcd/maintenance.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { callOn } from '../call-on.ts';
import { TestServer } from '../test-server.ts';

let fixture: TestServer;
const lines: string[] = [];
beforeAll(async () => {
  const log = (text: string): number => lines.push(text);
  fixture = await TestServer.open({ logger: { debug: log, info: log, warn: log, error: log } });
});
afterAll(() => fixture.close());

it('Maintenance.Defragment returns immediately, and logs when it has finished', async () => {
  await callOn(fixture.client, MaintenanceDefinition, MaintenanceDefinition.methods.defragment, {});
  expect(lines).not.toContain('defragmented');
  fixture.member.defragmenting.resolve();
  await expect.poll(() => lines).toContain('defragmented');
});
