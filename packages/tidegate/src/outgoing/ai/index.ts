// The entry point "tidegate/ai": budgets for calls to language models.

export { type AiSdkCall, type LanguageModelLimit, limitLanguageModel } from "./ai-sdk.ts";
export {
  type AnthropicRequest,
  type HttpBudgetOptions,
  limitAnthropic,
  limitModelFetch,
  type ModelFetchOptions,
} from "./http-adapters.ts";
export type { BudgetKey, BudgetOptions, ModelCall, Price, TokenUsage } from "./options.ts";
