import type { GrpcServerKind } from '../../../server/rpc/grpc/connections.ts';

/**
 * The gRPC server that these tests start. Set QUORATE_GRPC_SERVER=grpc-js to run them against that library; the few
 * tests of the built-in server's own limits and framing errors then fail.
 */
export const grpcServer: GrpcServerKind = process.env['QUORATE_GRPC_SERVER'] === 'grpc-js' ? 'grpc-js' : 'builtin';
