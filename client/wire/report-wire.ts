import { ReportRequest, ReportResponse } from '../../proto/gen/quorate/v1/report.ts';

/**
 * The definition of the RPC Diagnosis.Report. The generated service is loaded on first use, which is too late for a
 * process that exits because its leader has failed.
 */
export const REPORT_SERVICE: {
  readonly fullName: string;
  readonly methods: {
    readonly report: {
      readonly name: string;
      readonly requestType: typeof ReportRequest;
      readonly responseType: typeof ReportResponse;
    };
  };
} = {
  fullName: 'quorate.v1.Diagnosis',
  methods: { report: { name: 'Report', requestType: ReportRequest, responseType: ReportResponse } },
};
