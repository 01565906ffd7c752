import { Metadata } from '@grpc/grpc-js';
import { expect, it } from 'vitest';
import { credentialsOf } from '../../../../server/rpc/call/credentials.js';

it('a call that is over is still known by its address', () => {
  let peer = '10.0.0.7:50000';
  const { address } = credentialsOf({ metadata: new Metadata(), getPeer: () => peer });
  peer = 'unknown';
  expect(address()).toBe('10.0.0.7:50000');
});
