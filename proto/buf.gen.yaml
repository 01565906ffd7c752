version: v2
clean: true
plugins:
  - local: ["node", "../node_modules/ts-proto/protoc-gen-ts_proto"]
    out: gen
    opt:
      - env=node
      - forceLong=bigint
      - oneof=unions-value
      - useDate=false
      - enumsAsLiterals=true
      - removeEnumPrefix=true
      - esModuleInterop=true
      - importSuffix=.ts
      - outputServices=grpc-js
      - outputServices=generic-definitions
      - outputJsonMethods=false
      - outputPartialMethods=true
      - useExactTypes=false
      - annotateFilesWithVersion=false
