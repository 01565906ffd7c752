/**
 * gRPC reflection, which lets tools such as grpcurl call a member without its .proto files. It is off by default
 * because it lets any client list the services.
 */
import { fromBinary, toBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import type { Server } from '@grpc/grpc-js';
import { ReflectionService } from '@grpc/reflection';
import { descriptors as ofEtcd } from '../../../proto/gen/etcd/descriptors.ts';
import { descriptors as ofOthers } from '../../../proto/gen/quorate/descriptors.ts';

/**
 * Serves reflection for `services`, given by full name. It uses the descriptors that buf compiled, because those of
 * `@grpc/proto-loader` lose the imports between files, and grpcurl then cannot resolve types of other packages.
 */
export function serveReflection(server: Server, services: readonly string[]): void {
  const fileDescriptorProtos = [ofEtcd, ofOthers]
    .flatMap((set) => fromBinary(FileDescriptorSetSchema, Buffer.from(set, 'base64')).file)
    .map((file) => Buffer.from(toBinary(FileDescriptorProtoSchema, file)));
  // The reflection library reads only `fileDescriptorProtos` from a package definition.
  const files = { format: 'Protocol Buffer 3 DescriptorProto', type: {}, fileDescriptorProtos } as const;
  new ReflectionService({ files }, { services: [...services] }).addToServer(server);
}
