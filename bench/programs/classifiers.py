"""cross-validation of two classifiers with scikit-learn"""

from sklearn.datasets import make_classification
from sklearn.ensemble import RandomForestClassifier
from sklearn.linear_model import LogisticRegression
from sklearn.model_selection import cross_val_score
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler

features, labels = make_classification(4_000, 25, n_informative=10, random_state=1)
for model in (
    make_pipeline(StandardScaler(), LogisticRegression()),
    RandomForestClassifier(15, random_state=1),
):
    print(cross_val_score(model, features, labels, cv=4).mean().round(2))
