// The entry point "tidegate/ai": budgets for calls to language models.

export { type AiSdkCall, type LanguageModelLimit, limitLanguageModel } from "./ai-sdk.ts";
export { type AnthropicRequest, type FetchOptions, limitAnthropic, limitFetch } from "./http.ts";
export type { BudgetKey, BudgetOptions, ModelCall, Price } from "./options.ts";
