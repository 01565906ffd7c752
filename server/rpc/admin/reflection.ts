/**
 * gRPC reflection: lets tools such as grpcurl call this member without having its .proto files. Off unless asked for,
 * because every reader of the port may then list what is served.
 */
import { fromBinary, toBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import type { Server } from '@grpc/grpc-js';
import { ReflectionService } from '@grpc/reflection';
import { descriptors as ofEtcd } from '@quorate/proto/etcd/descriptors.js';
import { descriptors as ofOthers } from '@quorate/proto/quorate/descriptors.js';

/**
 * `services` are full names. Their files are told as buf compiled them: @grpc/proto-loader forgets which file imports
 * which, and then grpcurl finds no type of another package.
 */
export function serveReflection(server: Server, services: readonly string[]): void {
  const fileDescriptorProtos = [ofEtcd, ofOthers]
    .flatMap((set) => fromBinary(FileDescriptorSetSchema, Buffer.from(set, 'base64')).file)
    .map((file) => Buffer.from(toBinary(FileDescriptorProtoSchema, file)));
  // Of a definition, the library reads the files alone.
  const files = { format: 'Protocol Buffer 3 DescriptorProto', type: {}, fileDescriptorProtos } as const;
  new ReflectionService({ files }, { services: [...services] }).addToServer(server);
}
