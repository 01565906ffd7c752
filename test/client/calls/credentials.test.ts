import { expect, it } from 'vitest';
import { CredentialSource } from '../../../client/calls/credentials.ts';
import { VirtualClock } from '../../server/node/virtual-clock.ts';

it('the client warns of a login with the previous password, but not of one that succeeds on two connections', () => {
  const warnings: string[] = [];
  const logger = { warn: (text: string) => void warnings.push(text) };
  let password = 'old';
  const source = new CredentialSource({ user: 'u', password, source: 'f' }, () => password, new VirtualClock(), logger);
  const [current] = source.read();
  source.accept(current);
  source.accept(current);
  expect(warnings).toEqual([]);
  password = 'new';
  source.accept(source.read()[1] ?? expect.unreachable());
  expect(warnings).toEqual([expect.stringContaining('previous password')]);
});
