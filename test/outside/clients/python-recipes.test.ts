// Follows docs/recipes/python.md word for word, and then the part of docs/start/python.md about Django.
//
// Both run in one terminal, against one service. `block(text)` returns the first code block of a page that contains
// the text, which may be a file, a command or the expected output.

import assert from "node:assert/strict";
import { followPage } from "tidegate-test-support/follow-page";
import type { Terminal } from "tidegate-test-support/terminal";
import { test } from "vitest";
import { PYTHON } from "./drivers.ts";

/** The command for a shell. */
const python = PYTHON.map((word) => `'${word}'`).join(" ");

/** Prints the key of a signed-in user, and that of an anonymous one. */
const DJANGO_PROGRAM = `
import django
from django.conf import settings
settings.configure()
django.setup()
from types import SimpleNamespace
from django.http import HttpResponse
from django.test import RequestFactory
from limits import limit
for name in "grace", "":
    request = RequestFactory().get("/")
    request.user = SimpleNamespace(get_username=lambda: name)
    print(limit(lambda request: HttpResponse(request.rate_limit.key))(request).text)
`;

/** Prints the keys of three requests: with a right token, with a wrong one, and without any. */
const TOKEN_PROGRAM = `
import django
from django.conf import settings
settings.configure(
    SECRET_KEY="test", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "rest_framework.authtoken"],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "limits.limit",
    ],
    REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": ["rest_framework.authentication.TokenAuthentication"]},
)
django.setup()
from django.contrib.auth.models import User
from django.core.management import call_command
from django.test import Client
from django.urls import path
from rest_framework.authtoken.models import Token
from rest_framework.decorators import api_view
from rest_framework.response import Response
call_command("migrate", verbosity=0)
urlpatterns = [path("", api_view()(lambda _: Response()))]
token = Token.objects.create(user=User.objects.create(username="ada"))
for value in f"Token {token}", "Token wrong", "":
    print(Client().get("/", headers={"Authorization": value}).wsgi_request.rate_limit.key)
`;

/** The page's limit counts a user by name, and anybody else by address. */
async function assertDjangoKeys(
  terminal: Terminal,
  block: (text: string) => string,
): Promise<void> {
  const djangoLimit = block("tidegate_client.django import");
  await terminal.write("limits.py", djangoLimit);
  await terminal.write("views.py", DJANGO_PROGRAM);
  assert.equal(await terminal.run(`${python} views.py`), "grace\n127.0.0.1\n");

  // Django's middleware does not know the user of a token, until the page's `user_of` is added.
  await terminal.write("api.py", TOKEN_PROGRAM);
  assert.equal(await terminal.run(`${python} api.py`), "127.0.0.1\n".repeat(3));

  await terminal.write("limits.py", djangoLimit + block("def user_of"));
  assert.equal(await terminal.run(`${python} api.py`), "ada\n127.0.0.1\n127.0.0.1\n");
}

test("the recipes print their results, and the admin commands still work", () =>
  followPage("docs/recipes/python.md", async (terminal, block) => {
    await terminal.write("tidegate.yaml", block("policies:"));
    // The page's block has three lines. The token goes to a file, for the admin command below.
    const [newToken, printToken, serve] = block("tidegate serve")
      .replaceAll("npx ", "")
      .split("\n");
    await terminal.start(`${newToken}; ${printToken} > token\n${serve}`);

    await terminal.write("recipes.py", block("def log_in") + block("def spend"));
    assert.equal(await terminal.run(`${python} recipes.py`), block("429 429") + block("pro 801"));
    // The busiest keys belong to the policies that the recipes have used.
    assert.match(await terminal.run("TIDEGATE_TOKEN=$(cat token) tidegate top"), /pair|api/);

    await followPage("docs/start/python.md", (_, startBlock) =>
      assertDjangoKeys(terminal, startBlock),
    );
  }));
