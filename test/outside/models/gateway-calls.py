"""Makes the usual calls of five libraries, with their default settings, for gateway.test.ts.

The variables OPENAI_BASE_URL and ANTHROPIC_BASE_URL lead the libraries to the gateway. After each call this program
prints its name and any error as a line of JSON. It then waits for a line, so that the test can check the charge.
Each function `..._calls` returns calls by name; the test tells their kind from words such as "embeddings".
"""

import asyncio
import json

import agents
import anthropic
import openai
import pydantic_ai
from langchain_anthropic import ChatAnthropic
from langchain_openai import ChatOpenAI, OpenAIEmbeddings
from pydantic import BaseModel

# Libraries choose their fields by the name of the model. llama.cpp answers to any name.
MODEL = "gpt-5.6-luna"
CLAUDE = "claude-sonnet-5"
PROMPT = "Hello"
MESSAGES = [{"role": "user", "content": PROMPT}]


class Verdict(BaseModel):
    """A verdict."""

    sunny: bool


def weather(today: bool) -> str:
    """Returns the weather."""
    return "cloudless"


async def last_event(events):
    return [event async for event in events][-1]


def openai_calls():
    client = openai.OpenAI()
    chat, responses = client.chat.completions, client.responses
    tools = [openai.pydantic_function_tool(Verdict)]
    return {
        "models": lambda: [model.id for model in client.models.list()],
        "chat": lambda: chat.create(model=MODEL, messages=MESSAGES),
        # This usual loop would fail at a chunk with only the usage, so the gateway must not pass one on unasked.
        "chat stream": lambda: [c.choices[0].delta for c in chat.create(model=MODEL, messages=MESSAGES, stream=True)],
        "chat tools": lambda: chat.create(model=MODEL, messages=MESSAGES, tools=tools),
        "chat structured": lambda: chat.parse(model=MODEL, messages=MESSAGES, response_format=Verdict),
        "responses": lambda: responses.create(model=MODEL, input=PROMPT),
        "responses stream": lambda: list(responses.create(model=MODEL, input=PROMPT, stream=True)),
        "responses tools": lambda: responses.parse(model=MODEL, input=PROMPT, tools=tools),
        "responses structured": lambda: responses.parse(model=MODEL, input=PROMPT, text_format=Verdict),
        "embeddings": lambda: client.embeddings.create(model=MODEL, input=PROMPT),
        "embeddings of tokens": lambda: client.embeddings.create(model=MODEL, input=[list(range(70, 77))]),
    }


def anthropic_calls():
    client = anthropic.Anthropic()
    call = {"model": CLAUDE, "messages": MESSAGES, "max_tokens": 1024}
    tools = [{"name": "verdict", "input_schema": Verdict.model_json_schema()}]

    def stream():
        with client.messages.stream(**call) as events:
            return events.get_final_text()

    return {
        "models": lambda: [model.id for model in client.models.list()],
        "plain": lambda: client.messages.create(**call),
        "stream": stream,
        "tools": lambda: client.messages.create(**call, tools=tools),
        "structured": lambda: client.messages.parse(**call, output_format=Verdict),
    }


def langchain_calls(model):
    return {
        "plain": lambda: model.invoke(PROMPT),
        "stream": lambda: list(model.stream(PROMPT)),
        "tools": lambda: model.bind_tools([weather]).invoke(PROMPT),
        "structured": lambda: model.with_structured_output(Verdict).invoke(PROMPT),
    }


def pydantic_ai_calls(model):
    def agent(**options):
        return pydantic_ai.Agent(model, **options)

    async def stream():
        async with agent().run_stream(PROMPT) as result:
            return await result.get_output()

    return {
        "plain": lambda: agent().run(PROMPT),
        "stream": stream,
        "tools": lambda: agent(tools=[weather]).run(PROMPT),
        "structured": lambda: agent(output_type=Verdict, retries=0).run(PROMPT),
    }


def agents_calls(model):
    def agent(**options):
        return agents.Agent(name="Ada", instructions="Be brief.", model=model, **options)

    return {
        "plain": lambda: agents.Runner.run(agent(), PROMPT),
        "stream": lambda: last_event(agents.Runner.run_streamed(agent(), PROMPT).stream_events()),
        "tools": lambda: agents.Runner.run(agent(tools=[agents.function_tool(weather)]), PROMPT),
        "structured": lambda: agents.Runner.run(agent(output_type=Verdict), PROMPT),
    }


def two_turn_calls():
    """The first answer calls the tool, and the second request has its result. These models are in tool-caller.ts."""
    gpt, claude = "gpt-5.6-sol", "claude-opus-5"

    def langchain(model):
        bound = model.bind_tools([weather])
        answer = bound.invoke(MESSAGES)
        result = {"role": "tool", "tool_call_id": answer.tool_calls[0]["id"], "content": weather(True)}
        return bound.invoke([*MESSAGES, answer, result])

    def pydantic(model):
        return pydantic_ai.Agent(model, tools=[weather]).run(PROMPT)

    def agent(model):
        return agents.Runner.run(agents.Agent(name="Ada", model=model, tools=[agents.function_tool(weather)]), PROMPT)

    return {
        "LangChain, chat": lambda: langchain(ChatOpenAI(model=gpt, use_responses_api=False)),
        "LangChain, responses": lambda: langchain(ChatOpenAI(model=gpt, use_responses_api=True)),
        "LangChain, Anthropic": lambda: langchain(ChatAnthropic(model=claude)),
        "Pydantic AI, chat": lambda: pydantic("openai-chat:caller"),
        "Pydantic AI, responses": lambda: pydantic(f"openai-responses:{gpt}"),
        "Pydantic AI, Anthropic": lambda: pydantic(f"anthropic:{claude}"),
        "Agents SDK, responses": lambda: agent(gpt),
        "Agents SDK, chat": lambda: agent(agents.OpenAIChatCompletionsModel(gpt, openai.AsyncOpenAI())),
    }


def calls_by_library():
    # By default LangChain downloads a tokenizer, and sends its tokens, as in "embeddings of tokens".
    embeddings = OpenAIEmbeddings(model=MODEL, check_embedding_ctx_length=False)
    return {
        "openai": openai_calls(),
        "anthropic": anthropic_calls(),
        "LangChain, OpenAI": langchain_calls(ChatOpenAI(model=MODEL))
        | {"embeddings": lambda: embeddings.embed_query(PROMPT)},
        "LangChain, Anthropic": langchain_calls(ChatAnthropic(model=CLAUDE)),
        "Pydantic AI, chat": pydantic_ai_calls("openai-chat:tiny")
        | {"embeddings": lambda: pydantic_ai.Embedder(f"openai:{MODEL}").embed_query(PROMPT)},
        "Pydantic AI, responses": pydantic_ai_calls(f"openai-responses:{MODEL}"),
        "Pydantic AI, Anthropic": pydantic_ai_calls(f"anthropic:{CLAUDE}"),
        "Agents SDK, responses": agents_calls(MODEL),
        "Agents SDK, chat": agents_calls(agents.OpenAIChatCompletionsModel(MODEL, openai.AsyncOpenAI())),
        "two turns": two_turn_calls(),
    }


async def main():
    for library, calls in calls_by_library().items():
        for name, call in calls.items():
            report = {"name": f"{library}: {name}"}
            try:
                result = call()
                if asyncio.iscoroutine(result):
                    await result
            except Exception as error:
                report["error"] = repr(error)
            print(json.dumps(report), flush=True)
            input()


asyncio.run(main())
