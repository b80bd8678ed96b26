"""Hands the Java in ``.venv/jdk`` to programs that do not look there: other environments, old releases and Spark."""

from tocsin.stream.base.jvm import java


def java_variables() -> dict[str, str]:
    return {"JAVA_HOME": str(java.java_home())} if java.FALLBACK.exists() else {}
