/** Maintenance.Defragment as an operator sees it. */
import { MaintenanceDefinition } from '@quorate/proto/etcd/maintenance.js';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { callOn } from './call-on.js';
import { Door } from './door.js';

let door: Door;
const lines: string[] = [];
beforeAll(async () => {
  const log = (text: string): number => lines.push(text);
  door = await Door.open({ logger: { debug: log, info: log, warn: log, error: log } });
});
afterAll(() => door.close());

it('answers at once, and says later that it is done', async () => {
  await callOn(door.client, MaintenanceDefinition, MaintenanceDefinition.methods.defragment, {});
  expect(lines).not.toContain('defragmented');
  door.member.defragmenting.resolve();
  await expect.poll(() => lines).toContain('defragmented');
});
