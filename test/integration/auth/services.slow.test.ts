import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { servedServices } from '../../../server/rpc/client-services.ts';

const GENERATED = join(import.meta.dirname, '../../../proto/gen');

it('the authorization tests cover every client-facing gRPC service', () => {
  const services = readdirSync(GENERATED, { recursive: true, encoding: 'utf8' })
    // Peer services have no users, and the health service is open to all callers.
    .filter((file) => file.endsWith('.ts') && !file.includes('internal') && !file.startsWith('grpc'))
    .flatMap((file) => [...readFileSync(join(GENERATED, file), 'utf8').matchAll(/^ {2}fullName: "(.*)",$/gm)])
    .map(([, name]) => name);
  expect(new Set(services)).toEqual(new Set(servedServices.map(({ fullName }) => fullName)));
});
