"""Trains classifiers, and prints their ONNX files with what scikit-learn itself predicts, as JSON."""
import base64
import json

import numpy as np
from skl2onnx import convert_sklearn
from skl2onnx.common.data_types import FloatTensorType, StringTensorType
from sklearn.compose import ColumnTransformer
from sklearn.ensemble import RandomForestClassifier
from sklearn.linear_model import LogisticRegression
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler

random = np.random.default_rng(1)
numbers = random.normal(size=(300, 2)).astype(np.float32)
plans = random.choice(["free", "pro", "größer"], size=300)
churns = numbers[:, 0] - numbers[:, 1] + (plans == "free") + random.normal(size=300) > 0
table = np.column_stack([numbers.astype(object), plans])
values = [{"age": float(age), "orders": float(orders), "plan": str(plan)} for age, orders, plan in table]

matrix = [("x", FloatTensorType([None, 2]))]
columns = [(name, FloatTensorType([None, 1])) for name in ("age", "orders")] + [("plan", StringTensorType([None, 1]))]
encoder = ColumnTransformer([("numbers", StandardScaler(), [0, 1]), ("plan", OneHotEncoder(), [2])])
cases = [
    ("logistic", LogisticRegression(), numbers, churns.astype(int), matrix, ["x=age,orders"]),
    ("forest", RandomForestClassifier(15, random_state=1), numbers, churns.astype(int), matrix, ["x=age,orders"]),
    ("pipeline", make_pipeline(encoder, LogisticRegression()), table, np.where(churns, "goes", "stays"), columns, []),
]

exports = []
for name, model, rows, labels, types, inputs in cases:
    model.fit(rows[:200], labels[:200])
    for zipmap in (False, True):
        onnx = convert_sklearn(model, initial_types=types, options={"zipmap": zipmap})
        exports.append({
            "name": name,
            "zipmap": zipmap,
            "onnx": base64.b64encode(onnx.SerializeToString()).decode(),
            "inputs": inputs,
            "labels": model.predict(rows[200:]).tolist(),
            "probabilities": model.predict_proba(rows[200:]).tolist(),
        })
print(json.dumps({"values": values[200:], "exports": exports}))
