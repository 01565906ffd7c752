import { Metadata } from '@grpc/grpc-js';
import { expect, it } from 'vitest';
import { callInfoOf } from '../../../../server/rpc/grpc-js/calls.ts';

it('the client address of a grpc-js call stays available after grpc-js reports the peer as unknown', () => {
  let peer = '10.0.0.7:50000';
  const { address } = callInfoOf({
    metadata: new Metadata(),
    getPeer: () => peer,
    getAuthContext: () => ({}),
  }).credentials;
  peer = 'unknown';
  expect(address()).toBe('10.0.0.7:50000');
});
