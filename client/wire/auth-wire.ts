/** Encodes and decodes the messages of the Authenticate RPC. */
import { AuthenticateRequest, AuthenticateResponse } from '../../proto/gen/etcd/auth.ts';
import type { Login } from '../../common/connection-settings.ts';
import { decoded } from './generated-message.ts';

export const AUTHENTICATE = '/etcdserverpb.Auth/Authenticate';

export function encodeLogin({ user, password }: Login): Uint8Array {
  return AuthenticateRequest.encode({ name: user, password }).finish();
}

/** Returns the auth token of a response. Throws MalformedMessage. */
export function decodeToken(response: Uint8Array): string {
  return decoded(AuthenticateResponse, response).token;
}
