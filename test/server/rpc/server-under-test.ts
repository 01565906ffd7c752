import type { GrpcServerKind } from '../../../server/rpc/grpc/connections.js';

/** The gRPC server that these tests start. Set QUORATE_GRPC_SERVER=grpc-js to run them against that library. */
export const grpcServer: GrpcServerKind = process.env['QUORATE_GRPC_SERVER'] === 'grpc-js' ? 'grpc-js' : 'builtin';
