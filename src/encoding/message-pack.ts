import { Packr } from 'msgpackr';

/** Replaces `pack` of msgpackr, which throws for objects with more than 65,535 fields. */
const packr = new Packr({ useRecords: false, variableMapSize: true });

export const packDocument = (document: object): Buffer => packr.pack(document);
