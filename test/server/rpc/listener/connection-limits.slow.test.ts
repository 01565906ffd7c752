/** The connection limits leave file descriptors free for the storage engine. */
import { expect, test } from 'vitest';
import { connectionsMax, peerConnectionsMax } from '../../../../server/rpc/listener/connection-limits.ts';

test.each([
  ['256', 128, 16],
  ['1024', 512, 64],
  ['4096', 3_072, 256],
  ['65536', 17_408, 256],
  ['unlimited', 17_408, 256],
])(
  'connection limits follow the file descriptor limit (%s descriptors: %i client, %i peer connections)',
  (descriptors, connections, inner) => {
    const limits = `Max processes             96355                96355                processes
Max open files            ${descriptors.padEnd(20)} ${descriptors.padEnd(20)} files
`;
    expect(connectionsMax(limits)).toBe(connections);
    expect(peerConnectionsMax(limits)).toBe(inner);
  },
);
