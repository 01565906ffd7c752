/** Re-exports the generated messages of the Authenticate RPC, because `calls/` may not import generated code. */
export { AuthenticateRequest, AuthenticateResponse } from '@quorate/proto/etcd/auth.js';
