// A contender whose author has forgotten its trial.

import { answerMeasurements } from "../../../bench/src/process/answer.ts";

answerMeasurements(async () => ({ perSecond: 1 }));
